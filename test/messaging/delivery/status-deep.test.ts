/** The cost of a trace does not grow with channel depth. */
import { randomBytes } from "node:crypto";
import { afterAll, beforeAll, expect, test } from "vitest";
import { findCandidateRecipients } from "../../../services/delivery/status/audience.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { generateLifecycleUid, principal } from "../../../shared/core/contract/principals.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { type TestFanout, OWNER, startFanout } from "../../support/messaging/fanout.ts";
import { LONG_TIMEOUT } from "../../support/broker/request-timeout.ts";

let fanout: TestFanout;
beforeAll(async () => {
  fanout = await startFanout();
});
afterAll(() => fanout.stop());

const { members } = spaceNames("main").bucket;
const segments = (count: number): string => Array.from({ length: count }, () => "a").join(".");
const DEEP = segments(2000);

test("finds exactly the family members of a deep channel in a few requests", async () => {
  const who = principal(OWNER, "deep");
  const patterns = [DEEP, `${segments(1999)}.>`, `${segments(3)}.>`, "a.>", "b.>", `${segments(1998)}.b`, "a"];
  const uids = patterns.map(() => generateLifecycleUid(randomBytes));
  for (const [n, pattern] of patterns.entries()) {
    const key = ledgerKey.member(who, uids[n] ?? "", pattern);
    const row = { v: 1, pattern, state: "joined", join: 0 };
    await fanout.nc.request(kvKey(members, key), JSON.stringify(row), LONG_TIMEOUT);
  }
  const cost = async (channel: string) => {
    const before = fanout.nc.stats().outMsgs;
    const { candidates: owed, whole } = await findCandidateRecipients(fanout.nc, "main", {
      channel,
      seq: 1,
      mentions: [],
    });
    const found = uids.flatMap((uid, n) => (owed.some(({ lifecycle }) => lifecycle.uid === uid) ? [patterns[n]] : []));
    return { found, whole, asked: fanout.nc.stats().outMsgs - before };
  };
  const deep = await cost(DEEP);
  expect(deep).toMatchObject({ found: patterns.slice(0, 4), whole: true });
  expect(deep.asked).toBeLessThan(10);
  expect(await cost(segments(4))).toMatchObject({ found: [`${segments(3)}.>`, "a.>"], whole: true });
});
