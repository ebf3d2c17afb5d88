/** An open page during a broker restart. */
import { expect, test } from "vitest";
import { sigkill } from "../../support/spaces/managed-space.ts";
import { expectText, sendMessage } from "../browser.ts";
import { numbered } from "../sizes.ts";
import { alice, page, space } from "./shared.ts";

export function restartCases(): void {
  test("shows that it is stale during a broker restart, and recovers with no gap or duplicate", async () => {
    const post = async (from: number, to: number): Promise<void> => {
      for (const text of numbered(from, to)) await alice.send("restart", text);
    };
    await page.goto("/conversations/channel/restart");
    await post(0, 10);
    await expectText(page, ".message", "message 9");
    await post(10, 20);
    // The launcher would restart the broker before the page noticed.
    const launcher = space.pid("launcher");
    expect(launcher).toBeGreaterThan(0);
    process.kill(launcher, "SIGSTOP");
    let postedDuring: Promise<unknown>;
    try {
      sigkill(space.pid("broker"));
      await expectText(page, ".stale", "out of date");
      // The SDK sends this once it has reconnected, which can be before the console has. It may also give up first.
      postedDuring = alice.send("restart", "during").catch(() => undefined);
    } finally {
      process.kill(launcher, "SIGCONT");
    }
    await expect.poll(() => alice.send("probe", "up?"), { timeout: 80_000 }).toMatchObject({ kind: "chat" });
    await postedDuring;
    await post(20, 30);
    await expectText(page, ".message", "message 29");
    await page.locator(".stale").waitFor({ state: "detached" });
    await sendMessage(page, "message 30");
    await expectText(page, ".message", "message 30");
    const stored = (await alice.history("restart")).map(({ text }) => text);
    expect(stored.filter((text) => text !== "during")).toEqual(numbered(0, 31));
    expect(await page.locator(".markdown").allTextContents()).toEqual(stored);
  });
}
