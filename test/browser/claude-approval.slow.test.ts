/** Answers the permission requests of the real Claude Code in the console. Its model is scripted. Needs Linux. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { PROGRAMS } from "../../shared/agents/programs/programs.ts";
import { startOfflineMachine } from "../agent-programs/offline-machine.ts";
import { programsOf } from "../agent-programs/real-agents.ts";
import { click, expectText, sendMessage } from "./browser.ts";
import { startConsoleSpace } from "./space.ts";

test("Claude Code runs a command only once it is approved in the console", { timeout: 900_000 }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const machine = cleanup.adopt(await startOfflineMachine(await programsOf("claude")), ({ remove }) => remove());
  const space = cleanup.adopt(await startConsoleSpace(machine.env), ({ stop }) => stop());
  const { page } = space;
  const command = [...machine.enter, PROGRAMS.claude.program];
  space.writePersona("coder", "agent: claude", "permissions: ask", `command: ${JSON.stringify(command)}`);
  await space.agents.spawn({ persona: "coder" });

  /** Asks the agent to create a file, and opens its permission request from the inbox. Returns the file's path. */
  const askToCreate = async (name: string): Promise<string> => {
    const file = join(space.workspace, name);
    await page.goto("/agents/coder");
    await sendMessage(page, machine.model.script({ shell: `touch ${file}` }, { say: `Finished with ${name}` }));
    await expectText(page, ".header .badge", "waiting");
    await page.getByRole("link", { name: "Inbox" }).click();
    await page.locator("[aria-label=Approvals] a", { hasText: "coder" }).click();
    await expectText(page, ".approval", `touch ${file}`);
    expect(existsSync(file)).toBe(false);
    return file;
  };
  const untilIdle = async (): Promise<void> => {
    await page.locator(".approval").waitFor({ state: "detached" });
    await page.goto("/agents/coder");
    await expectText(page, ".header .badge", "idle");
  };

  const denied = await askToCreate("denied.txt");
  await click(page, "Deny");
  await untilIdle();

  const approved = await askToCreate("approved.txt");
  await click(page, "Approve");
  await untilIdle();
  await expectText(page, ".entry", "Finished with approved.txt");

  expect([existsSync(denied), existsSync(approved)]).toEqual([false, true]);
  expect(space.problems).toEqual([]);
});
