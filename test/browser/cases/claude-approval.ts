/** Answering Claude Code's permission requests. The tests of a local console and of Compose's both take these steps. */
import { join } from "node:path";
import type { Page } from "playwright-core";
import { expect } from "vitest";
import type { CodingModel } from "../../agent-programs/coding-model.ts";
import { click, expectText, sendMessage } from "../browser.ts";

/** The agent `coder`: its model, its directory, and a way to look for a file there. */
type Coder = {
  readonly model: CodingModel;
  readonly workspace: string;
  readonly exists: (file: string) => boolean | Promise<boolean>;
};

export async function expectOnlyApprovedCommandRuns(page: Page, { model, workspace, exists }: Coder): Promise<void> {
  /** Asks the agent to create a file, and opens its permission request from the inbox. Returns the file's path. */
  const askToCreate = async (name: string): Promise<string> => {
    const file = join(workspace, name);
    await page.goto("/agents/coder");
    await sendMessage(page, model.script({ shell: `touch ${file}` }, { say: `Finished with ${name}` }));
    await expectText(page, ".header .badge", "waiting");
    await page.getByRole("link", { name: "Inbox" }).click();
    await page.locator("[aria-label=Approvals] a", { hasText: "coder" }).click();
    await expectText(page, ".approval", `touch ${file}`);
    expect(await exists(file)).toBe(false);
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

  expect([await exists(denied), await exists(approved)]).toEqual([false, true]);
}
