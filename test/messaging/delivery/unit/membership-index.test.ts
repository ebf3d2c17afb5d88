/** Finding a channel's members by exact channel, family and interval (§7). */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  type Member,
  createMembershipIndex,
  wasMemberAt,
} from "../../../../services/delivery/fanout/membership-index.ts";
import {
  LIFECYCLE_MEMBERSHIP_LIMIT,
  OWNER_MEMBERSHIP_LIMIT,
  checkMembershipLimits,
} from "../../../../services/delivery/fanout/membership-limits.ts";
import { isFamily, matches } from "../../../../shared/core/contract/channels.ts";
import {
  type MemberRow,
  MarkerRow,
  MemberRow as Row,
  groupOf,
  memberOf,
  parseLifecycle,
} from "../../../../shared/messaging/rows.ts";
import { ledgerKey } from "../../../../shared/identity/rows/ledger.ts";

const UID = "a".repeat(26);
function member(actor: string, row: MemberRow, revision = 1): Member {
  const principal = { owner: "o", actor };
  const lifecycle = { key: ledgerKey.acl(principal, UID), principal, uid: UID };
  return { key: ledgerKey.member(principal, UID, row.pattern), revision, lifecycle, row };
}
const joined = (pattern: string, join = 0): MemberRow => ({ v: 1, pattern, state: "joined", join });

describe("W7.14 lookup", () => {
  test("returns each lifecycle once with all matching rows, and a family excludes its prefix", () => {
    const cover = createMembershipIndex();
    cover.set(member("x", joined("team.>")));
    cover.set(member("x", joined("team.a")));
    cover.set(member("y", joined("team.a.b")));
    const found = (channel: string) =>
      [...cover.covering(channel)].map(([key, rows]) => [
        key.split(".")[1],
        rows.map(({ row }) => row.pattern).toSorted(),
      ]);
    expect(found("team.a")).toEqual([["x", ["team.>", "team.a"]]]);
    expect(found("team")).toEqual([]);
    expect(found("team.a.b")).toEqual(
      expect.arrayContaining([
        ["x", ["team.>"]],
        ["y", ["team.a.b"]],
      ]),
    );
  });

  test("agrees with a linear scan", async () => {
    const segment = fc.constantFrom("a", "b", "c");
    const channel = fc.array(segment, { minLength: 1, maxLength: 4 }).map((all) => all.join("."));
    const pattern = fc.tuple(channel, fc.boolean()).map(([name, family]) => (family ? `${name}.>` : name));
    await fc.assert(
      fc.property(fc.array(pattern, { maxLength: 12 }), channel, (patterns, asked) => {
        const cover = createMembershipIndex();
        for (const [n, each] of patterns.entries()) cover.set(member(`m${n}`, joined(each)));
        // Removing a row must neither leave a stale family nor remove another of the same length.
        for (const [n, each] of patterns.entries()) cover.set(member(`gone${n}`, joined(`${each.slice(0, 1)}.>`)));
        for (const [n, each] of patterns.entries())
          cover.remove(member(`gone${n}`, joined(`${each.slice(0, 1)}.>`)).key);
        const wanted = patterns.flatMap((each, n) => (matches(each, asked) ? [`o.m${n}.${UID}`] : []));
        expect([...cover.covering(asked).keys()].toSorted()).toEqual(wanted.toSorted());
      }),
    );
  });

  test("cleans up replaced and removed rows, and tracks pending changes", () => {
    const cover = createMembershipIndex();
    const first = member("x", { v: 1, pattern: "a.>", state: "joining", join: 3 });
    cover.set(first);
    expect(cover.unfinished()).toEqual([first]);
    cover.set(member("x", joined("a.>", 3), 2));
    expect([cover.unfinished(), cover.size(), cover.of(first.lifecycle.key).length]).toEqual([[], 1, 1]);
    cover.remove(first.key);
    expect([cover.size(), cover.covering("a.b").size, cover.of(first.lifecycle.key).length]).toEqual([0, 0, 0]);
  });

  test("W7.11 an interval excludes its start and includes its end, and a pending join gets no posts", () => {
    const at = (row: MemberRow) => [4, 5, 6, 9, 10].filter((seq) => wasMemberAt(member("x", row), seq));
    expect(at({ v: 1, pattern: "a", state: "joining", join: 5 })).toEqual([]);
    expect(at(joined("a", 5))).toEqual([6, 9, 10]);
    expect(at({ v: 1, pattern: "a", state: "leaving", join: 5 })).toEqual([6, 9, 10]);
    expect(at({ v: 1, pattern: "a", state: "left", join: 5, leave: 9 })).toEqual([6, 9]);
  });
});

describe("rows", () => {
  test("a membership is one channel or one family; rows and markers are closed", () => {
    for (const pattern of [">", "*", "a.*", "a.*.>", "", "a..b"]) {
      expect(Row.safeParse(joined(pattern)).success).toBe(false);
      expect(isFamily(pattern)).toBe(false);
    }
    expect(Row.safeParse({ ...joined("a"), more: 1 }).success).toBe(false);
    expect(Row.safeParse({ v: 1, pattern: "a", state: "left", join: 1 }).success).toBe(false);
    const marker = { v: 1, sequence: 1, acl: 1, of: 1, by: "x" };
    expect([marker, { ...marker, more: 1 }].map((each) => MarkerRow.safeParse(each).success)).toEqual([true, false]);
  });

  test("keys round-trip, and a lifecycle's group is stable", () => {
    const { lifecycle, key } = member("x", joined("a.>"));
    expect(memberOf(key)).toEqual(lifecycle);
    expect(parseLifecycle(lifecycle.key)).toEqual(lifecycle);
    expect(parseLifecycle("o.x")).toBeUndefined();
    const groups = Array.from({ length: 200 }, (_, n) => groupOf(`o.m${n}.${UID}`, 4));
    expect(new Set(groups)).toEqual(new Set([0, 1, 2, 3]));
    expect(groups.every((group, n) => group === groupOf(`o.m${n}.${UID}`, 4))).toBe(true);
    expect(groupOf("anything", 1)).toBe(0);
  });
});

describe("membership quotas", () => {
  const full = (rows: number, characters: number) => ({ rows, characters });
  const why = (own = full(0, 0), owners = own) => checkMembershipLimits({ own, owners }, "general");

  test("tracks usage per lifecycle and owner as rows change", () => {
    const cover = createMembershipIndex();
    const { lifecycle } = member("x", joined("a"));
    const held = () => cover.usage(lifecycle);
    cover.set(member("x", joined("four")));
    cover.set(member("x", { v: 1, pattern: "four", state: "left", join: 0, leave: 1 }, 2));
    cover.set(member("x", joined("eleven.long")));
    cover.set(member("y", joined("six.66")));
    expect(held()).toEqual({ own: full(2, 15), owners: full(3, 21) });
    cover.remove(member("x", joined("four")).key);
    cover.remove(member("y", joined("six.66")).key);
    expect(held()).toEqual({ own: full(1, 11), owners: full(1, 11) });
    cover.remove(member("x", joined("eleven.long")).key);
    expect(held()).toEqual({ own: full(0, 0), owners: full(0, 0) });
  });

  test("enforces row and character limits and gives a next step", () => {
    for (const [most, held] of [
      [LIFECYCLE_MEMBERSHIP_LIMIT, (rows: number, characters: number) => why(full(rows, characters))],
      [OWNER_MEMBERSHIP_LIMIT, (rows: number, characters: number) => why(full(0, 0), full(rows, characters))],
    ] as const) {
      expect(held(most.rows - 1, most.characters - "general".length)).toBeUndefined();
      expect(held(most.rows, 0)).toMatchObject({ code: "resource-exhausted" });
      expect(held(0, most.characters - "general".length + 1)).toMatchObject({
        code: "resource-exhausted",
        next: expect.stringContaining("join") as unknown,
      });
    }
  });
});
