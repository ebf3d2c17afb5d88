/** Watching a task on its page, and talking to its coder. */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { expect, onTestFinished } from "vitest";
import { click, expectText } from "../browser.ts";
import { photograph } from "./plan.ts";
import { MARKUP, expectAccessible, space } from "./shared.ts";

/** The project's tests print a line, and wait while the file `hold` exists. */
export async function expectWatchedTask(page: Page): Promise<void> {
  const hold = join(space.root, "hold");
  onTestFinished(() => rmSync(hold, { force: true }));
  await page.getByLabel("Task", { exact: true }).fill("work 3600");
  await click(page, "Start task");
  await page.getByText("Follow its run").click();
  const runId = new URL(page.url()).pathname.split("/").at(-1);
  await expectText(page, "h1", "work 3600");
  await expectText(page, ".stages .busy", "The coder is coding");
  expect(await page.getByRole("listbox").count()).toBe(0);

  await page.getByLabel("Message for the coder").fill(`Use ${MARKUP}`);
  await click(page, "Send");
  await expectText(page, ".stages .warn", `Your message is waiting for the coderUse ${MARKUP}`);
  await click(page, "Show the diff so far");
  await expectText(page, "[data-line=added]", "did not do it: work 3600");
  await expectAccessible(page);
  await photograph(page, "task-coding");

  writeFileSync(hold, "");
  await click(page, "Interrupt");
  await expectText(page, ".approval", "the coder's work was interrupted");
  await click(page, "Retry");
  await expectText(page, ".stages .good", "The coder has read your message");
  await expectText(page, ".stages .busy pre", "testing");
  await photograph(page, "task-testing");
  rmSync(hold);
  await expectText(page, ".approval", "Land this change?");
  await space.runs.answer(runId, { value: { approved: false } });
  await expectText(page, ".header .badge", "declined");
  await photograph(page, "task-declined");
  await click(page, "Show the workflow's timeline");
  await page.getByRole("listbox").waitFor();

  const failing = await space.runs.start({ source: 'assert(false, "a real failure");', name: "do.js" });
  await page.goto("/");
  await expectText(page, `.inbox a[href='/runs/${failing.runId}']`, "do.js");
  expect(await page.locator(`.inbox a[href='/runs/${runId}']`).count()).toBe(0);
}
