/** The inbox, unread counts, search and drafts. */
import type { Page } from "playwright-core";
import { expect, test } from "vitest";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { click, expectText } from "../browser.ts";
import { MARKUP, alice, connectAs, expectAccessible, expectMarkupAsText, page, space } from "./shared.ts";

const expectTitle = (subject: Page, title: string): Promise<void> => expect.poll(() => subject.title()).toBe(title);

async function search(subject: Page, query: string): Promise<void> {
  await subject.getByLabel("Search messages").fill(query);
  await subject.keyboard.press("Enter");
}

export function inboxCases(): void {
  test("a checkpoint says whom its run is for", async () => {
    await space.json("actor", "grant", "shop", "--capability", "run");
    const runs = runsOf(await connectAs("shop"));
    const { runId } = await runs.start({ source: 'await checkpoint("go", "Refund it?");' });
    await page.goto("/approvals");
    await expectText(page, ".approval", /Requester.*shop.*Refund it/);
    await runs.cancel(runId);
  });

  test("lists approvals by deadline, and a failed run until it is dismissed", async () => {
    const ask = (name: string, timeout: string) =>
      space.runs.start({ name, source: `await checkpoint("go", "inbox ${MARKUP}", { timeout: "${timeout}" });` });
    const waiting = [await ask("due-later", "9h"), await ask("due-sooner", "2h")];
    const { runId } = await space.runs.start({ name: "doomed", source: `throw new Error("${MARKUP}");` });
    await page.goto("/");
    const due = page.locator("[aria-label=Approvals] strong", { hasText: "due-" });
    await expect.poll(() => due.allTextContents()).toEqual(["due-sooner", "due-later"]);
    await expectMarkupAsText("[aria-label=Approvals] li", `.inbox a[href='/runs/${runId}']`);
    await expectAccessible();
    await click(page, "Dismiss doomed");
    const other = await space.runs.start({
      name: "task.js",
      input: { task: "also-failed" },
      source: 'throw new Error("no");',
    });
    await space.runs.result(other.runId).catch(() => undefined);
    await page.reload();
    await expectText(page, ".inbox li", "also-failed");
    expect(await page.locator(".inbox li", { hasText: "doomed" }).count()).toBe(0);
    await click(page, "Dismiss also-failed");
    for (const run of waiting) await space.runs.cancel(run.runId);
    await expect.poll(() => due.count()).toBe(0);
    await page.goto("/runs");
    await page.getByLabel("Filter by task or name").fill("ALSO-fail");
    await expect.poll(() => page.locator("td .name").allTextContents()).toEqual(["also-failed"]);
  });

  test("counts, lists and finds only the messages that the user may read, and removes drafts at sign-out", async () => {
    await space.json("actor", "grant", "dana", "--subscribe", "ops.>");
    const { page: dana, command } = await space.signInAs("dana");
    await expectText(dana, ".inbox", "Approvals were not checked: you lack the approve capability");
    await expectText(dana, ".empty", "Not everything could be checked");
    await alice.send("vault", "@dana the quokka is secret");
    for (const text of ["@dana a quokka escaped", "@dana again", "unrelated"]) await alice.send("ops.night", text);
    await alice.dm(`${alice.me.principal.owner}.dana`, "seen the QUOKKA?");
    await expectTitle(dana, "(3) Inbox · Cotal");
    await dana.reload();
    await expectText(dana, "[aria-label=Mentions] li", /#ops.night2 mentions/);
    await dana.locator("[aria-label='Direct messages'] a").click();
    await expectTitle(dana, "(2) Conversations · Cotal");
    await dana.reload();
    await expectText(dana, ".message", "QUOKKA");
    await expectText(dana, "nav a", /#ops.night.*3 unread, of which 2 mention you/);
    await expectTitle(dana, "(2) Conversations · Cotal");

    await search(dana, "quokka");
    await expectText(dana, "[aria-label=Channels]", "1 result in all the channels that you may read (3 posts)");
    await expectText(dana, "[aria-label='Direct messages'] mark", "QUOKKA");
    expect(await dana.content()).not.toContain("vault");
    await expectAccessible(dana);
    await dana.locator("[aria-label=Channels] a").click();
    await expectText(dana, ".message[aria-current]", "a quokka escaped");
    await expectTitle(dana, "Conversations · Cotal");

    // A mention stays unread until it has been on the screen, even if later messages have.
    await dana.goto("/");
    for (const text of ["@dana look up", "long\n\n".repeat(80), "the end"]) await alice.send("ops.night", text);
    await expectTitle(dana, "(1) Inbox · Cotal");
    await dana.goto("/conversations/channel/ops.night");
    await dana.getByRole("link", { name: "Show 1 earlier unread mention" }).click();
    await expectText(dana, ".message[aria-current]", "look up");
    await expectTitle(dana, "Conversations · Cotal");

    await page.goto("/conversations/search?q=quokka");
    await expectText(page, "[aria-label=Channels] li", /#vault.*secret/);
    await expectText(page, "nav a", "#vault");

    const drafts = () => dana.evaluate("Object.keys(localStorage).filter((key) => key.startsWith('draft')).length");
    await dana.getByLabel("Message", { exact: true }).fill("unsent");
    expect(await drafts()).toBe(1);
    const questions: string[] = [];
    dana.once("dialog", (dialog) => (questions.push(dialog.message()), dialog.dismiss()));
    await click(dana, "Sign out");
    expect(questions).toEqual([expect.stringContaining("deletes your unsent drafts")]);
    expect(await drafts()).toBe(1);
    dana.once("dialog", (dialog) => dialog.accept());
    await click(dana, "Sign out");
    await expectText(dana, ".sign-in", "Sign in");
    expect(await drafts()).toBe(0);
    await dana.close();
    command.process.kill("SIGINT");
  });
}
