/** Channels and direct messages. */
import { expect, test } from "vitest";
import { click, expectText, sendMessage } from "../browser.ts";
import { expectLongChannel } from "../sizes.ts";
import { MARKUP, alice, expectAccessible, expectMarkupAsText, page, space } from "./shared.ts";

export function conversationCases(): void {
  test("sends a message, follows its delivery, and replies", async () => {
    await expect.poll(async () => (await alice.join("general")).state).toBe("joined durable");
    await page.goto("/conversations");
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

  test("renders task lists, character references and the other GitHub extensions", async () => {
    const text = [
      "- [x] done\n- [ ] open",
      "R&D &amp; &lt;b&gt; &copy; &#65; &amp;lt; \\&amp; `&amp;` &nope; ~~old~~",
      "[q](https://example.invalid/?a=1&amp;b=2) https://example.invalid/?a=1&copy;b",
      "| n |\n|--:|\n| 1<br>2 |",
      "> [!WARNING]\n> careful",
      "0. zero",
      "[^1]: footnote",
      "```ts\nconst a = 1;\n```",
    ];
    await alice.send("general", text.join("\n\n"));
    await expectText(page, ".markdown p", "R&D & <b> © A &lt; &amp; &amp; &nope; old");
    const message = page.locator(".markdown").last();
    const all = (selector: string, name: string) =>
      message.locator(selector).evaluateAll((found, key) => found.map((element) => element[key]), name);
    expect(await all("input:disabled", "checked")).toEqual([true, false]);
    expect(await all("a", "search")).toEqual(["?a=1&b=2", "?a=1&copy;b"]);
    expect(await all("td[data-align=right]", "innerText")).toEqual(["1\n2"]);
    expect(await all(".alert > *, del", "textContent")).toEqual(["old", "Warning", "careful"]);
    expect(await all("ol", "start")).toEqual([0]);
    expect(await message.textContent()).toContain("[^1]: footnote");
    await expectText(page, ".markdown pre span", "const");
  });

  test("completes a mention by keyboard, and keeps the draft through navigation and a reload", async () => {
    const input = page.getByLabel("Message", { exact: true });
    await click(page.locator(".message", { hasText: "ready?" }).first(), "Reply");
    await input.pressSequentially("ask @ali");
    const option = page.getByRole("option", { name: "@alice", selected: true });
    expect(await option.getAttribute("id")).toBe(await input.getAttribute("aria-activedescendant"));
    await expectAccessible();
    await input.fill("ask @al");
    await option.waitFor();
    await page.keyboard.press("Enter");
    await page.click("nav a[href='/']");
    await page.goBack();
    await page.reload();
    expect(await input.inputValue()).toBe("ask @alice ");
    await input.press("Enter");
    await expectText(page, ".message", /alice: ready\?ask @alice/);
    await expect.poll(() => input.inputValue()).toBe("");
    expect(await alice.history("general", { limit: 1 })).toMatchObject([{ mentions: ["alice"] }]);
  });

  test("direct messages in both directions survive a reload", async () => {
    await alice.dm(space.session.me.id, "private question");
    await page.getByRole("link", { name: "@alice" }).click();
    await expectText(page, ".message", "private question");
    await sendMessage(page, "private answer");
    await expectText(page, ".message", "private answer");
    await expectText(page, "nav a", /^@alice$/);
    await page.reload();
    await expect
      .poll(() => page.locator(".markdown").allTextContents())
      .toEqual(["private question", "private answer"]);
  });

  test("pages through a long channel", () => expectLongChannel(space, 200));
}
