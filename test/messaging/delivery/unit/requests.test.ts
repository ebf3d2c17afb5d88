/** Queued membership changes always settle, even if the caller has given up. */
import { describe, expect, test } from "vitest";
import { createRequests } from "../../../../services/delivery/fanout/requests.ts";
import { principal } from "../../../../shared/core/contract/principals.ts";
import { failure } from "../../../support/refusal.ts";

const p = principal(`u_${"a".repeat(26)}`, "alice");
const lifecycle = { principal: p, uid: "b".repeat(26), key: "k" };
const change = { kind: "leave", pattern: "general", lifecycle } as const;

describe("a change whose caller gave up", () => {
  test("settles and frees its slot", async () => {
    const requests = createRequests(() => undefined);
    const givingUp = new AbortController();
    const asked = requests.ask(change, givingUp.signal);
    await requests.admitAfter(() => Promise.resolve());
    expect(requests.waiting()).toHaveLength(1);
    givingUp.abort();
    expect(await failure(asked)).toMatchObject({ code: "deadline-exceeded" });
    expect(requests.waiting()).toEqual([]);
  });

  test("settles immediately if already aborted", async () => {
    const requests = createRequests(() => undefined);
    expect(await failure(requests.ask(change, AbortSignal.abort()))).toMatchObject({ code: "deadline-exceeded" });
    await requests.admitAfter(() => Promise.resolve());
    expect(requests.waiting()).toEqual([]);
  });
});
