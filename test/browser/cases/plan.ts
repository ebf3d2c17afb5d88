/** From a goal to a finished board. With COTAL_TEST_SCREENSHOTS, it saves pictures in that directory. */
import { join } from "node:path";
import type { Page } from "playwright-core";
import { expect, onTestFinished } from "vitest";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { git } from "../../support/changes/repository.ts";
import { click, expectText } from "../browser.ts";
import { MARKUP, expectAccessible, space } from "./shared.ts";

export async function photograph(page: Page, name: string): Promise<void> {
  const directory = process.env["COTAL_TEST_SCREENSHOTS"];
  if (directory === undefined) return;
  for (const [colorScheme, width] of [
    ["dark", 375],
    ["dark", 1280],
    ["light", 375],
    ["light", 1280],
  ] as const) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 1000 });
    await page.screenshot({ path: join(directory, `${name}-${colorScheme}-${width}.png`) });
  }
}

export async function expectFinishedPlan(page: Page): Promise<void> {
  const before = git(space.workspace, "rev-parse", "HEAD");
  onTestFinished(() => void git(space.workspace, "reset", "--hard", before));
  const card = (id: string) => page.getByLabel(`Task ${id}`, { exact: true });
  const column = (name: string): string => `.board > [aria-label="${name}"]`;
  const accept = async (id: string): Promise<void> => {
    await card(id).getByText("Review the change").click();
    await expectText(page, "[data-line=added]", "The scripted agent");
    await click(page, "Approve");
    await page.waitForURL("**/runs/*");
    await expectText(page, ".stages .good", "The change landed");
    await page.goto(url);
    await page.locator(column("Landed")).getByLabel(`Task ${id}`).waitFor();
  };
  await page.getByLabel("Kind of work").selectOption("each");
  await page.getByLabel("Task", { exact: true }).fill("Move the API to promises");
  await photograph(page, "goal");
  await click(page, "Start task");
  await page.getByText("Follow its run").click();
  await click(card("first"), "Edit");
  const url = page.url();
  await page.locator("dialog [name=after]").fill("second");
  await click(page, "Save");
  await expectText(page, "dialog [role=alert]", "cycle: first after second after first");
  await click(page, "Close");
  await click(page, "Add task");
  await page.getByLabel("What to do").fill(`Greet ${MARKUP}`);
  await click(page, "Save");
  await expectText(page, ".approval", `3: Greet ${MARKUP}`);
  await photograph(page, "proposed");
  await click(page, "Approve");

  const link = await card("3").getByRole("link", { name: "Greet" }).getAttribute("href");
  await runsOf(space.session).cancel(String(link?.split("/").at(-1)));
  await expectText(page, column("Failed"), MARKUP);
  await expectText(page, column("Needs you"), "Review the change");
  await expectText(page, column("Waiting"), "after first");
  await expectAccessible(page);
  await photograph(page, "running");
  expect(git(space.workspace, "rev-parse", "HEAD")).toBe(before);
  await click(card("3"), "Drop");
  await expectText(page, column("Dropped"), "Greet");
  await accept("first");
  await accept("second");
  await expectText(page, ".header", "completed");
  await expectText(page, ".plan", "2 of 3 tasks landed.");
  await photograph(page, "finished");
  expect(git(space.workspace, "log", "--reverse", "--format=%s", `${before}..`)).toMatch(
    /^.*first half.*\n.*second half.*$/,
  );
}
