/** The stream of change notices. */
import { randomUUID } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import type { Page, Request } from "playwright-core";
import { expect, onTestFinished, test } from "vitest";
import { expectText, setHidden } from "../browser.ts";
import { numbered } from "../sizes.ts";
import { alice, headersOf, page, space, statusOf } from "./shared.ts";

/** Longer than the intervals at which the server polls for a page that shows a channel. */
const IDLE_MS = 5500;

/** Collects the paths that a page requests until the test ends. */
function recordRequests(subject: Page): string[] {
  const paths: string[] = [];
  const record = (request: Request): void => void paths.push(new URL(request.url()).pathname);
  subject.on("request", record);
  onTestFinished(() => void subject.off("request", record));
  return paths;
}

export function streamCases(): void {
  test("an idle page makes no requests, and shows a burst of posts completely", async () => {
    const requests = recordRequests(page);
    await page.goto("/conversations/channel/idle");
    await expectText(page, ".empty", "No messages yet");
    // The page loads again while its stream starts, so wait for the first period without a request.
    const requestsWhileIdle = async (): Promise<string[]> => {
      requests.length = 0;
      for (let waited = 0; waited < IDLE_MS && requests.length === 0; waited += 100) await setTimeout(100);
      return requests;
    };
    await expect.poll(requestsWhileIdle).toEqual([]);

    await Promise.all(numbered(0, 200).map((text) => alice.send("idle", text)));
    const stored = (await alice.history("idle")).map(({ text }) => text);
    await expect.poll(() => page.locator(".markdown").allTextContents()).toEqual(stored);
  });

  test("tabs share one stream, which another tab takes over", async () => {
    const opened = page.waitForEvent("popup");
    await page.evaluate("void open('about:blank')");
    await using tab = await opened;
    const requests = recordRequests(tab);
    await tab.goto(`${space.url}/conversations/channel/tabs`);
    await expectText(tab, ".empty", "No messages yet");
    await alice.send("tabs", "first");
    await expectText(tab, ".message", "first");
    expect(requests).not.toContain("/api/stream");
    await page.goto("about:blank");
    await expect.poll(() => requests).toContain("/api/stream");
    await alice.send("tabs", "second");
    await expectText(tab, ".message", "second");
  });

  test("a page whose stream is silent says that it is out of date, and catches up", async () => {
    // The first request is never answered, as behind a proxy that buffers responses. Later ones fail at once.
    let attempts = 0;
    await page.route("**/api/stream", (route) => (attempts += 1) > 1 && route.abort());
    await page.goto("/conversations/channel/tabs");
    await expectText(page, ".stale", "out of date");
    await alice.send("tabs", "third");
    await page.unroute("**/api/stream");
    await page.locator(".stale").waitFor({ state: "detached" });
    await expectText(page, ".message", "third");
    expect(await page.locator(".markdown").allTextContents()).toEqual(["first", "second", "third"]);
  });

  test("the server learns when a page is hidden, and when it is shown again", async () => {
    await page.goto("/conversations/channel/tabs");
    await expectText(page, ".message", "third");
    for (const isHidden of [true, false]) {
      const told = page.waitForResponse((response) => response.request().postDataJSON()?.isHidden === isHidden);
      await setHidden(page, isHidden);
      expect((await told).status()).toBe(200);
    }
  });

  test("a stream needs a sign-in and known topics", async () => {
    const headers = await headersOf(page);
    const body = (topic: string) => ({ id: randomUUID(), topics: [topic] });
    expect(await statusOf("/api/stream", { ...headers, "x-console-key": "" }, body("runs"))).toBe(401);
    expect(await statusOf("/api/stream", headers, body("constructor"))).toBe(400);
    expect(await statusOf("/api/watch", headers, body("runs"))).toBe(404);
  });
}
