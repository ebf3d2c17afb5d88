/** `cotal who CHANNEL` with real processes. */
import { afterAll, describe, expect, test } from "vitest";
import { stopAllProcesses, eventually, matching } from "../support/programs/cli.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

afterAll(stopAllProcesses);

const hears = async (space: LocalSpace, ...args: readonly string[]) =>
  (await space.json("who", ...args)).filter(({ kind }) => kind === "hears");

describe("W8.19 W4.08 channel readers and mention-only recipients", () => {
  test("static: an observer sees subscribers and offline members, while agents and the operator get advice", async () => {
    const space = await startLocalSpace("--auth", "static");
    try {
      await space.json("mint", "--owner", "acme", "--actor", "watcher", "--profile", "observer");
      const mint = ["mint", "--owner", "acme", "--actor", "x", "--profile", "observer"];
      const none = await space.run(...mint, "--role", "r");
      expect([none.code, none.err]).toEqual([2, matching(/--role does not apply/)]);
      await eventually(
        () => space.run("status"),
        ({ out }) => /delivery +ok/.test(out),
      );
      const alice = space.start("tail", "--channel", "general", "--as", "alice", "--json");
      const member = async () =>
        (await hears(space, "general", "--as", "watcher")).find(({ id }) => String(id).endsWith(".alice"));
      const whole = { live: ["general"], durable: ["general"], omitted: 0 };
      const here = await eventually(member, (one) => JSON.stringify(one?.["durable"]) === '["general"]', 60_000);
      expect(here).toMatchObject(whole);
      alice.process.kill("SIGTERM");
      await alice.ended;
      const away = await eventually(member, (one) => JSON.stringify(one?.["live"]) === "[]", 60_000);
      expect(away).toMatchObject({ ...whole, live: [] });
      const seen = await space.run("who", "#general", "--as", "watcher");
      expect(seen.out).toMatch(/alice +durable +#general\n\nOwner: u_/);
      expect(seen.err).toMatch(/^Updated \d+ s ago\.$/m);
      expect((await space.run("who", "nowhere", "--as", "watcher")).out).toBe("No one is subscribed to #nowhere.\n");
      await space.json("channel", "set", "nowhere", "--class", "live");
      // In a live channel, mentions reach those with read access, except observers, which have no inbox.
      const nowhere = (await space.run("who", "nowhere", "--as", "watcher")).out;
      expect(nowhere).toMatch(/No one is subscribed to #nowhere\.\nname .*\nalice +by mention only +#>\n\nOwner: u_/);
      expect(nowhere).not.toMatch(/watcher/);
      expect(seen.out).not.toMatch(/by mention only/);
      await space.json("channel", "set", "general", "--class", "durable");
      await space.json("channel", "set", "lobby", "--class", "live");
      const own = (await space.run("channels", "--as", "alice")).out;
      expect(own).toMatch(/#general +durable +all +joined/);
      expect(own).toMatch(/#lobby +live +all +mention-reachable/);
      // This is not shown to operators or clients without an inbox.
      expect((await space.run("channels", "--as", "watcher")).out).not.toMatch(/joined|mention/);
      expect((await space.run("channels")).out).not.toMatch(/joined|mention/);
      for (const as of [["--as", "alice"], []]) {
        const refused = await space.run("who", "general", ...as);
        expect([refused.code, refused.err]).toEqual([1, matching(/only observers and admins[^]*--profile observer/)]);
      }
    } finally {
      await space.stop();
    }
  });

  test("sign-in: requires the admin scope", async () => {
    const space = await startLocalSpace();
    try {
      await eventually(
        () => space.run("status"),
        ({ out }) => /delivery +ok/.test(out),
      );
      const refused = await space.run("who", "general");
      expect([refused.code, refused.err]).toEqual([1, matching(/admin/)]);
      await space.json("actor", "grant", "boss", "--subscribe", "general", "--capability", "admin");
      const tail = space.start("tail", "--channel", "general", "--as", "bob", "--json");
      const bob = async () =>
        (await hears(space, "general", "--as", "boss")).find(({ id }) => String(id).endsWith(".bob"));
      expect(await eventually(bob, (member) => member !== undefined, 60_000)).toMatchObject({ live: ["general"] });
      tail.process.kill("SIGTERM");
      await tail.ended;
    } finally {
      await space.stop();
    }
  });
});
