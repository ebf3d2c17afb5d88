/** A sender, a holder and a delivery service of version 0.7.0 and of this checkout work together in every combination. */
import { expect, test } from "vitest";
import { withDaemons } from "../support/programs/cli.ts";
import { CHECKOUT, SEVENTH_RELEASE, cliAt, hasRelease, installRelease, scratchDirectory } from "./release.ts";
import { startHolder, startProgram } from "./sdk-programs.ts";

const RESULTS = {
  file: "order,total",
  isRepeatSame: true,
  followUp: "first second",
  streamed: "working",
  cancelled: "cancelled",
  byName: "by name",
  value: { urgent: true },
  question: "needs-input",
  failure: "out of stock",
  expired: "expired",
  together: Array.from({ length: 10 }, (_, n) => `n${n}`),
};
/** What the holder prints for each sender. */
const HANDLED = ["first", "second", "hold", "interrupted", "by name", "urgent?", "ask", "fail", ...RESULTS.together];

test.runIf(hasRelease).each([
  { daemons: "0.7.0", limits: "no limits" },
  { daemons: "this version", limits: "no limits" },
  { daemons: "this version", limits: "limits for each caller" },
])(
  "senders and holders of both versions work with the daemons of $daemons and $limits",
  async ({ daemons, limits }) => {
    const versions = { "0.7.0": await installRelease(SEVENTH_RELEASE), "this version": CHECKOUT };
    const cli = cliAt(versions[daemons], scratchDirectory());
    const server = await cli.up(withDaemons());
    await cli.json("actor", "grant", "holder", "--role", "triage");
    if (limits !== "no limits") await cli.json("task", "limits", "triage", "--max-open-requests", "50");

    for (const [holderName, holder] of Object.entries(versions)) {
      const stopHolder = startHolder(holder, cli.home, server);
      for (const [senderName, sender] of Object.entries(versions)) {
        const { failed, message, stdout } = await startProgram(sender, cli.home, "sender.mjs", server);
        if (failed) throw new Error(message);
        expect(JSON.parse(stdout), `from ${senderName} to ${holderName}`).toEqual(RESULTS);
      }
      expect((await stopHolder()).toSorted()).toEqual([...HANDLED, ...HANDLED].toSorted());
    }
  },
  600_000,
);
