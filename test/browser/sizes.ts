/** Scenarios for long lists. They run small in the browser suite and at full size in the long tests. */
import { expect } from "vitest";
import { expectText } from "./browser.ts";
import type { ConsoleSpace } from "./space.ts";

/** Runs one interaction. The long test also times it. */
export type Measure = (name: string, interact: () => Promise<unknown>) => Promise<unknown>;
const untimed: Measure = (_name, interact) => interact();

export const numbered = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, index) => `message ${from + index}`);

export async function expectLongChannel(
  { page, session }: ConsoleSpace,
  count: number,
  measure = untimed,
): Promise<void> {
  for (let from = 0; from < count; from += 100)
    await Promise.all(numbered(from, from + 100).map((text) => session.send("long", text)));
  const shown = (): Promise<string[]> => page.locator(".markdown").allTextContents();
  await measure("open the channel", async () => {
    await page.goto("/conversations/channel/long");
    await expectText(page, ".message", `message ${count - 1}`);
  });
  expect(await shown()).toEqual(numbered(count - 100, count));
  await measure("show older messages", async () => {
    await page.click("a.more");
    await expectText(page, ".message", `message ${count - 101}`);
  });
  expect(await shown()).toEqual(numbered(count - 200, count - 100));
}

export async function expectLongRun({ page, runs }: ConsoleSpace, count: number, measure = untimed): Promise<void> {
  const source =
    'await fanOut(cotal.input, (item) => cotal.post("steps", item, { name: "note" }), { name: "all", concurrency: 50 });';
  const { runId } = await runs.start({ source, input: numbered(1, count) });
  expect(await runs.result(runId)).toMatchObject({ state: "completed" });
  await measure("open the run", async () => {
    await page.goto(`/runs/${runId}`);
    await expectText(page, "small", `${count.toLocaleString("en-US")} steps`);
  });
  await measure("jump to the last step", async () => {
    await page.press("[role=listbox]", "End");
    await expectText(page, "[aria-selected=true]", `message ${count - 1}`);
  });
  await measure("load its input", () => expectText(page, ".panel pre", `"message ${count - 1}"`));
  expect(await page.locator("[role=option]").count()).toBeLessThan(50);
}
