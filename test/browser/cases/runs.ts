/** Starting and inspecting workflow runs. */
import { expect, test } from "vitest";
import { click, expectText } from "../browser.ts";
import { expectLongRun } from "../sizes.ts";
import { MARKUP, expectAccessible, expectMarkupAsText, page, space } from "./shared.ts";

export function runCases(): void {
  test("starts a run, approves its checkpoint, sees it finish, and forks it", async () => {
    const source = `await parallel({ left: () => sleep("1ms"), right: () => sleep("1ms") });
      log("${MARKUP}");
      const answer = await checkpoint("ship", cotal.input, { schema: { canary: "boolean", percent: "number", why: "string" } });
      cotal.output(answer.value);`;
    await page.goto("/runs");
    await click(page, "Start run");
    await page.fill("[name=name]", MARKUP);
    await page.fill("[name=source]", source);
    await page.fill("[name=input]", JSON.stringify(MARKUP));
    await click(page, "Start");
    await expectText(page, ".panel", /Waiting for a person's answer.*Line 3/);
    expect(await page.locator(".step code").allTextContents()).toEqual(["left", "right"]);
    await expectMarkupAsText("h1", ".prompt", ".panel pre:not(.source)");
    await expectAccessible();
    const runId = page.url().split("/").at(-1) ?? "";

    await page.goto("/approvals");
    await page.getByLabel("canary").selectOption("No");
    await page.getByLabel("percent").fill("2.5");
    await page.getByLabel("why").fill(MARKUP);
    await expectAccessible();
    await click(page, "Approve");
    await expectText(page, ".empty", "Nothing is waiting");
    await page.goto("/runs?state=completed");
    await expectMarkupAsText("td");
    await expectAccessible();
    await page.click("td a");
    await expectText(page, ".header .badge", "completed");
    expect((await space.runs.get(runId)).output).toEqual({ canary: false, percent: 2.5, why: MARKUP });
    for (const tab of ["Input and output", "Source", "Log"]) {
      await click(page, tab);
      await expectMarkupAsText("pre");
    }

    await click(page, "Timeline");
    await page.press("[role=listbox]", "End");
    await click(page, "Fork from here");
    await click(page, "Fork");
    await expectText(page, ".facts", `Forked from${runId}`);
    await expectMarkupAsText(".prompt", ".panel pre:not(.source)");
    await click(page, "Cancel run");
    await click(page, "Cancel the run");
    await expectText(page, ".header .badge", "cancelled");
  });

  test("renders only the visible part of a long timeline", () => expectLongRun(space, 80));
}
