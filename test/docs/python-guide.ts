/** Sets up the project of docs/teams/python.md with the installed package, and runs that page's commands in it. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { expect } from "vitest";
import { freePort } from "../support/broker/nats-server.ts";
import { blockWith } from "../support/programs/documented.ts";
import { projectWithTarball } from "../support/programs/installed-package.ts";
import { startResponsesModel } from "./responses-model.ts";

export const POLL = { timeout: 120_000, interval: 500 };
export const block = (text: string): string => blockWith("teams/python.md", text);

export async function startPythonGuide() {
  const scratch = mkdtempSync(join(tmpdir(), "cotal-python-"));
  const [project, model, port] = await Promise.all([projectWithTarball(scratch), startResponsesModel(), freePort()]);
  const [cwd, home] = [join(project.directory, "shop"), join(scratch, "home")];
  mkdirSync(home);
  const { PATH, COTAL_STATE } = project.env;
  const env = { PATH, COTAL_STATE, HOME: home, COTAL_SERVER: `nats://127.0.0.1:${port}`, ...model.env };
  const inShop = execa({ cwd, env, extendEnv: false, stdin: "ignore" });
  const json = async (...args: string[]) =>
    (await inShop({ lines: true })`npx cotal ${args} --json`).stdout.map((line) => JSON.parse(line));
  const stop = async (): Promise<void> => {
    await inShop({ reject: false })`npx cotal down`;
    model.stop();
    rmSync(scratch, { recursive: true });
  };

  // Only the installation gets this machine's settings, for its registry.
  const setup = block("python3 -m venv").split("\n");
  await project.run("bash", "-ec", setup.slice(0, -1).join("\n"));
  await inShop`bash -ec ${`${setup.at(-1)} --port ${port}`}`;
  return {
    inShop,
    json,
    stop,
    shell: async (script: string) => (await inShop`bash -ec ${script}`).stdout,
    /** Waits for the approval of the refund, and answers it. */
    decide: async (command: "approve" | "deny"): Promise<void> => {
      await expect.poll(() => json("approvals"), POLL).toHaveLength(1);
      const [approval] = await json("approvals");
      expect(JSON.stringify(approval)).toContain(JSON.stringify('Call refund with {"order":18}').slice(1, -1));
      await json(command, approval.id);
    },
  };
}
