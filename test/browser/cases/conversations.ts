/** Channels and direct messages. */
import { expect, test } from "vitest";
import { click, expectText, sendMessage } from "../browser.ts";
import { expectLongChannel } from "../sizes.ts";
import { MARKUP, alice, expectAccessible, expectMarkupAsText, page, space } from "./shared.ts";

export function conversationCases(): void {
  test("sends a message, follows its delivery, and replies", async () => {
    await expect.poll(async () => (await alice.join("general")).state).toBe("joined durable");
    await sendMessage(page, "hello **team**");
    await expectText(page, ".markdown strong", "team");
    await expectText(page, ".message", "Waiting for alice");
    alice.onItem(() => undefined);
    await expectText(page, ".message", "Handled by alice");
    const { id } = await alice.send("general", "ready?");
    await click(page.locator(".message", { hasText: "ready?" }), "Reply");
    await sendMessage(page, "yes");
    await expectText(page, ".message blockquote", "alice: ready?");
    expect(await alice.history("general", { limit: 1 })).toMatchObject([{ text: "yes", replyTo: id }]);
  });

  test("Markdown cannot add elements, images or script links", async () => {
    const links = `[a](javascript:alert(1)) [b](/health) [c](${space.url}/#link=x) ![d](https://example.invalid/d.png)`;
    await alice.send("general", `${">".repeat(5000)} deep`);
    await alice.send("general", `${MARKUP}\n\n<script>alert(1)</script>\n\n${links}\n\n| h |\n|-|\n| ${MARKUP} |`);
    await expectMarkupAsText(".markdown td");
    expect(await page.locator(".markdown a").allTextContents()).toEqual(["Image: d"]);
    await expectAccessible();
  });

  test("direct messages in both directions survive a reload", async () => {
    await alice.dm(space.session.me.id, "private question");
    await page.getByRole("link", { name: "@alice" }).click();
    await expectText(page, ".message", "private question");
    await sendMessage(page, "private answer");
    await expectText(page, ".message", "private answer");
    await page.reload();
    await expect
      .poll(() => page.locator(".markdown").allTextContents())
      .toEqual(["private question", "private answer"]);
  });

  test("pages through a long channel", () => expectLongChannel(space, 200));
}
