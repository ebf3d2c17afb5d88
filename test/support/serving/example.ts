/** Runs the example of docs/services/serving.md against a running space that has the workflow host and the gateway. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { expect, onTestFinished } from "vitest";
import { blockWith } from "../programs/documented.ts";
import { until } from "../until.ts";

export type ExampleSetup = {
  /** A writable project with the package at `node_modules/cotal`. */
  readonly directory: string;
  /** The complete environment, with `COTAL_STATE` and, for a remote broker, `COTAL_SERVER`. */
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly server: string;
};

/** Stands in for a global installation. */
const COTAL = 'cotal() { node node_modules/cotal/cli/bin.js "$@"; }';

const block = (text: string): string => blockWith("services/serving.md", text);

/** Checks that every retry prints the same run ID, and that exactly that run exists and does its work. */
export async function expectServingExample({ directory, env, server }: ExampleSetup): Promise<void> {
  const options = { cwd: directory, env, extendEnv: false, stdin: "ignore" } as const;
  const shell = async (script: string): Promise<string> =>
    (await execa("bash", ["-eo", "pipefail", "-c", `${COTAL}\n${script}`], options)).stdout;
  for (const name of ["builds.mjs", "trigger.mjs"])
    writeFileSync(join(directory, name), block(`// ${name}`).replace("nats://127.0.0.1:4222", server));

  await shell(block("serving publish"));
  const application = execa("node", ["builds.mjs"], { ...options, stderr: "inherit", reject: false });
  onTestFinished(async () => {
    application.kill("SIGINT");
    await application;
  });
  await shell(block("serving policy"));

  const [runId = "", ...repeats] = (await shell(block("serving send"))).split("\n");
  expect(repeats).toEqual([runId, runId]);
  expect(await shell(block("node trigger.mjs"))).toBe(`completed ${runId}`);
  const runs = (await shell("cotal run list --as builds --json")).split("\n");
  expect(runs).toEqual([expect.stringContaining(runId)]);
  await until("the run has posted", async () =>
    (await shell("cotal history builds")).includes("Commit 9fceb02 is ready"),
  );
}
