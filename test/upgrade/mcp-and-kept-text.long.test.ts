/** MCP publications and kept text, and a release that has neither. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { askBody, mcpClientOf, postMcp } from "../a2a/mcp-support.ts";
import { clientOf, tokenIn } from "../a2a/support.ts";
import { searchFolder } from "../requests/erase/markers.ts";
import { matching } from "../support/programs/cli.ts";
import {
  CHECKOUT,
  EIGHTH_RELEASE,
  POLL,
  cliAt,
  hasRelease,
  installRelease,
  last,
  scratchDirectory,
} from "./release.ts";

const PUBLISH = ["agent", "publish", "support", "--role", "lead", "--caller", "editor", "--mcp"];

test.runIf(hasRelease)(
  "0.8.0 serves such a publication only over A2A, and shows and erases kept text",
  async () => {
    const home = scratchDirectory();
    const released = cliAt(await installRelease(EIGHTH_RELEASE), home, undefined, { COTAL_WITHOUT: "" });
    const current = cliAt(CHECKOUT, home, released.project, { COTAL_WITHOUT: "" });
    await released.up();
    expect(await current.run("init", "--demo")).toMatchObject({ exitCode: 0, stderr: matching(/is not applied/) });
    await current.json("actor", "secret", "editor", "--a2a-only", "--out", join(home, "editor.secret"));
    const token = tokenIn(readFileSync(join(home, "editor.secret"), "utf8"));
    expect(await current.run(...PUBLISH)).toMatchObject({ exitCode: 1, stderr: matching(/only over A2A/) });
    await released.json("down");

    await current.up();
    await current.json("team", "up");
    const url = String((await last(current, ...PUBLISH))?.["url"]);
    const { id, state } = await (await mcpClientOf(url, token)).ask({ text: "annx-question" });
    expect(state).toBe("answered");
    await current.json("down");

    await released.up();
    const readTask = () =>
      clientOf(url, token)
        .call("GetTask", { id })
        .catch(() => undefined);
    await expect.poll(readTask, POLL).toMatchObject({ status: { state: "TASK_STATE_COMPLETED" } });
    expect((await postMcp(url, token, askBody({ id }))).status).toBe(404);
    expect((await released.run("task", "show", id)).stdout).toContain("annx-question");
    expect(await last(released, "ask", "lead", "Still there?", "--wait")).toMatchObject({ state: "answered" });
    const markersInBackup = async (name: string): Promise<string[]> => {
      await released.json("backup", "main", join(home, name));
      return searchFolder(join(home, name), "annx");
    };
    expect(await markersInBackup("before")).toContain("annx-question in requests.jsonl");
    await released.run("task", "erase", id, "--yes");
    expect(await markersInBackup("after")).toEqual([]);
  },
  480_000,
);
