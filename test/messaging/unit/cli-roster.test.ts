import { expect, test } from "vitest";
import { readFullRoster } from "../../../cli/messaging/roster.ts";
import type { Reads } from "../../../shared/messaging/client/reads.ts";

test("counts every invalid presence record, even past the rate limit of rejection events", async () => {
  const records = Array.from({ length: 200 }, (_, n) => ({ key: `owner.actor${n}`, value: "invalid" }));
  const reads = { roster: () => Promise.resolve({ records }) } as unknown as Reads;
  expect(await readFullRoster(reads)).toEqual({ entries: [], unreadable: 200 });
});
