/** The health view. */
import { expect, test } from "vitest";
import { sigkill } from "../../support/spaces/managed-space.ts";
import { expectText } from "../browser.ts";
import { alice, connectAs, expectAccessible, page, space } from "./shared.ts";

export function healthCases(): void {
  test("health shows daemons, findings, backlogs and role queues", async () => {
    space.writePersona("broken", "agent: unknown");
    await alice.dm((await connectAs("away")).me.id, "unread");
    await alice.ask("deploy", "anyone?");
    await page.goto("/health");
    await expectText(page, ".tiles .card", /^manager.*up$/);
    await expectText(page, ".finding", /Personas.*broken/);
    await expectText(page, "[aria-label=Backlogs] tr", "awayDirect messages1");
    await expectText(page, "[aria-label='Role queues'] tr", "deployRequests1");
    await expectText(page, ".checked", /Checked:.*requests.*personas/);
    await expectAccessible();
  });

  test("a user's health view shows a check that fails, and names those that are not permitted", async () => {
    await space.json("actor", "grant", "spawner", "--capability", "spawn");
    const { page: spawner, command } = await space.signInAs("spawner");
    await spawner.goto("/health");
    await expectText(spawner, ".finding", /Personas.*broken/);
    await expectText(spawner, ".notice", /not a check of the whole space.*Not checked:.*requests/);
    const [launcher, manager] = [space.pid("launcher"), space.pid("manager")];
    expect(launcher).toBeGreaterThan(0);
    // The launcher would restart the manager before the page noticed.
    process.kill(launcher, "SIGSTOP");
    try {
      sigkill(manager);
      await spawner.reload();
      await expectText(spawner, ".finding", "agents could not be checked");
      expect(await spawner.locator(".finding").count()).toBe(1);
    } finally {
      process.kill(launcher, "SIGCONT");
    }
    await expect.poll(() => space.agents.list(), { timeout: 80_000 }).toMatchObject({ unreachable: [] });
    await spawner.close();
    command.process.kill("SIGINT");
  });
}
