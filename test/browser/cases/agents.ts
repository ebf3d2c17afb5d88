/** The agent list, transcripts and terminals. */
import { expect, test } from "vitest";
import { click, expectText, sendMessage } from "../browser.ts";
import { MARKUP, connectAs, expectAccessible, expectMarkupAsText, page, space } from "./shared.ts";

export function agentCases(): void {
  test("spawns an agent, answers its permission request, and controls it", async () => {
    space.writePersona("careful", "agent: scripted", "permissions: ask", `description: "${MARKUP}"`);
    await page.goto("/agents");
    await click(page, "Spawn agent");
    await page.getByLabel("Persona").selectOption("careful");
    await expectMarkupAsText("select");
    await expectAccessible();
    await click(page, "Spawn");
    await sendMessage(page, `run ${MARKUP}`);
    await expect.poll(() => page.title()).toBe("(1) Agents · Cotal");
    await expectMarkupAsText("[data-kind=prompt]", "[data-kind=permission]");
    await expectAccessible();
    await page.getByRole("link", { name: "See approvals" }).click();
    await expectMarkupAsText(".approval");
    await click(page, "Deny");
    await expectText(page, ".empty", "Nothing is waiting");
    await page.goBack();
    await expectText(page, ".badge", "idle");
    await sendMessage(page, "work 600");
    await expectText(page, "[data-kind=prompt]", "work 600");
    await page.click("nav a[href='/agents']");
    await expectText(page, "tr", /working.*work/i);
    await page.goBack();
    for (const [button, state] of [
      ["Interrupt", "idle"],
      ["Pause", "paused"],
      ["Resume", "idle"],
    ] as const) {
      await click(page, button);
      await expectText(page, ".badge", state);
    }
    await click(page, "Despawn");
    await click(page, "Despawn careful");
    await expectText(page, ".badge", /stopping|stopped/);
  });

  test("lists agents, and types into a terminal", async () => {
    space.writePersona("shell", "agent: terminal", "command: [sh]");
    await space.json("actor", "grant", "named", "--name", MARKUP);
    (await connectAs("named")).setPresence({ activity: MARKUP });
    await space.agents.spawn({ persona: "shell" });
    await page.goto("/agents");
    await expectMarkupAsText("td a", "td.wide");
    await expectAccessible();
    await page.getByRole("link", { name: "shell" }).click();
    const frame = page.frameLocator("iframe");
    await frame.getByText("Shift+Tab leaves").waitFor();
    await frame.locator("textarea").pressSequentially("echo is$((6*7))\n");
    await frame.getByText("is42").waitFor();
  });
}
