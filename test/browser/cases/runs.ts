/** Starting and inspecting workflow runs. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { approvalsOf } from "../../../shared/sdk/index.ts";
import { click, expectText } from "../browser.ts";
import { expectLongRun } from "../sizes.ts";
import { MARKUP, expectAccessible, expectMarkupAsText, page, space } from "./shared.ts";

function writeWorkflow(): void {
  mkdirSync(join(space.workspace, "workflows/lib"), { recursive: true });
  writeFileSync(
    join(space.workspace, "workflows/lib/work.ts"),
    `export async function work(agent: unknown, task: string) {
        await turn(agent, { name: "first", prompt: "warm up" });
        await turn(agent, { name: "second", prompt: task });
        throw new Error(\`cannot \${task}\`);
      }`,
  );
  writeFileSync(
    join(space.workspace, "workflows/throws.ts"),
    'import { work } from "./lib/work";\nawait work(await spawn("helper"), cotal.input.task);',
  );
}

export function runCases(): void {
  test("starts a run, approves its checkpoint, sees it finish, and forks it", async () => {
    const source = `await parallel({ left: () => sleep("1ms"), right: () => sleep("1ms") });
      log("${MARKUP}");
      const answer = await checkpoint("ship", cotal.input, { schema: { canary: "boolean", percent: "number", why: "string" } });
      cotal.output(answer.value);`;
    writeWorkflow();
    await page.goto("/runs");
    await click(page, "Start run");
    await page.selectOption("[name=workflow]", { label: "Paste a program…" });
    await page.fill("[name=name]", MARKUP);
    await page.fill("[name=source]", source);
    await page.fill("[name=input]", JSON.stringify(MARKUP));
    await click(page, "Start");
    await expectText(page, ".panel", /Waiting for a person's answer, with no deadline.*Line 3/);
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

  test("a project's workflow that throws shows its line, links to its agent's turn, and runs again", async () => {
    writeWorkflow();
    await page.goto("/runs");
    await click(page, "Start run");
    await page.selectOption("[name=workflow]", "workflows/throws.ts");
    await page.fill("[name=input]", "{oops");
    await click(page, "Start");
    await expectText(page, "dialog [role=alert]", "not valid JSON");
    await page.fill("[name=input]", "fix it");
    await page.fill("[name=budget]", "2h");
    await click(page, "Start");
    await expectText(page, ".step.bad[aria-selected=true]", "Error at line 4");
    await expectText(page, ".panel", "Line 4 of lib/work.ts");
    await expectText(page, ".current.bad", "throw new Error");
    const runId = page.url().split("/").at(-1) ?? "";

    await page.locator(".step", { hasText: "second" }).click();
    await expectText(page, ".current", 'name: "second"');
    await page.getByRole("link", { name: "Show this turn" }).click();
    await expectText(page, ".entry[aria-current]", `Step second of run ${runId}fix it`);
    await expectText(page, ".facts", `Run${runId}Last stepsecond`);
    await page.getByRole("link", { name: "Step first" }).click();
    await expectText(page, "[aria-selected=true]", "first");

    // A step's own failure selects that step.
    const source = 'await sleep("1ms");\nawait spawn(cotal.input, { name: "hire" });';
    const first = await space.runs.start({ source, input: "nobody", language: "2", budget: "1h" });
    await page.goto(`/runs/${first.runId}`);
    await expectText(page, ".step.bad[aria-selected=true]", "hire");
    await expectText(page, ".current.bad", "await spawn");
    await click(page, "Run again");
    await page.fill("[name=input]", "no_one");
    await click(page, "Start");
    await page.waitForURL((url) => !url.pathname.endsWith(first.runId));
    expect((await space.runs.get(page.url().split("/").at(-1) ?? "", { program: true })).program).toEqual({
      source,
      input: "no_one",
      language: "2",
      budget: { timeMs: 3_600_000 },
    });
  });

  test("the lists say why runs wait and how schedules do, and fit a phone", async () => {
    const asking = await space.runs.start({ name: "asking", source: 'await checkpoint("ship", "Ship?");' });
    const sleeping = await space.runs.start({ name: "sleeping", source: 'await sleep("2d");' });
    const schedule = { schedule: "nightly", name: "report.js", source: 'throw new Error("no data");' };
    await space.runs.setSchedule({ ...schedule, cron: "* * * * * *", overlap: true });
    await expect.poll(() => space.runs.schedules()).toMatchObject([{ lastRunId: expect.any(String) }]);
    await space.runs.setSchedule({ ...schedule, cron: "0 0 1 1 *" });
    await page.setViewportSize({ width: 390, height: 800 });
    const expectFits = async (): Promise<void> =>
      expect(
        await page.evaluate(
          "[...document.querySelectorAll('td, nav a')].filter((each) => each.getBoundingClientRect().right > innerWidth).length",
        ),
      ).toBe(0);
    await page.goto("/runs");
    await expectText(page, "tr", /asking.*Waiting for you: ship · no deadline/);
    await expectText(page, "tr", /sleeping.*Sleeping until/);
    await expectFits();
    await click(page, "Schedules");
    await expectText(page, "tr", /nightly.*failing.*no data.*[AP]M.*failed/);
    await expectFits();
    await page.setViewportSize({ width: 1280, height: 800 });
    await Promise.all([asking, sleeping].map(({ runId }) => space.runs.cancel(runId)));
    await space.runs.deleteSchedule("nightly");
    await expectText(page, ".empty", "No schedules");
    await expect.poll(() => approvalsOf(space.session).list()).toEqual([]);
  });

  test("renders only the visible part of a long timeline", () => expectLongRun(space, 80));
}
