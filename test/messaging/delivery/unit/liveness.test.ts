/** The delivery service derives its liveness from its lease rows (§6.1). */
import { describe, expect, test } from "vitest";
import {
  holderOf,
  type ObservedLease,
  livenessStateFromLeases,
} from "../../../../services/delivery/liveness/held-groups.ts";
import type { ResponderState } from "../../../../shared/messaging/contract/liveness.ts";

describe("W61.07 the verdict", () => {
  const row = (holder: string, ready = true): ObservedLease => ({ holder, ready });
  test.each<[string, readonly ObservedLease[], ResponderState]>([
    ["no rows", [], "unbound"],
    ["an absent row", ["none"], "unbound"],
    ["its own row, not ready", [row("me", false)], "unbound"],
    ["another instance's row, not ready", [row("x", false)], "unbound"],
    ["its own row, ready", [row("me")], "bound"],
    ["another instance's row, ready", [row("x")], "stale"],
    ["an unreadable row", ["unreadable"], "unknown"],
    ["several rows, including its own", [row("x"), "none", row("me")], "bound"],
    ["several rows, all from other instances", [row("x"), row("y")], "stale"],
    ["another instance's row and an unreadable row", [row("x"), "unreadable"], "unknown"],
    ["its own row and an unreadable row", ["unreadable", row("me")], "bound"],
  ])("W61.07 %s", (_what, leases, verdict) => {
    expect(livenessStateFromLeases(leases, "me")).toBe(verdict);
  });
});

test("only a later run of the same instance takes over a lease immediately", () => {
  const lease = (holder: string) => ({ v: 1 as const, holder, principal: "p", epoch: 1, ready: true, at: 0 });
  const { isPredecessor, holder } = holderOf({ uid: "u", epoch: 7, instanceId: "i", principal: "p" });
  expect(holder).toBe("u.7.i");
  expect(["u.6", "u.1.j", "u.7", "u.8.i", "v.1.i", "u", "u.x"].map((one) => isPredecessor?.(lease(one)))).toEqual([
    true,
    true,
    false,
    false,
    false,
    false,
    false,
  ]);
});
