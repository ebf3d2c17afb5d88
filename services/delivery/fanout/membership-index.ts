/**
 * An in-memory index of one member group's memberships, by channel and by family prefix (`team` for `team.>`).
 *
 * Invariants
 * 1. Lookup cost does not depend on unrelated members. A sender can choose a channel with very many segments, so each
 *    of its prefixes is looked up only if some family has a prefix of that length.
 * 2. A lookup returns each lifecycle once, with all of its matching rows, so it gets one copy (§7).
 */
import { isFamily } from "../../../shared/core/contract/channels.ts";
import type { Lifecycle, MemberRow } from "../../../shared/messaging/rows.ts";

/** One stored membership. A lifecycle has one for each channel or family that it has joined. */
export type Member = {
  readonly key: string;
  readonly revision: number;
  readonly lifecycle: Lifecycle;
  readonly row: MemberRow;
};

/** Row count and total pattern length, as a measure of memory use. */
export type MembershipUsage = { readonly rows: number; readonly characters: number };
const NO_USAGE: MembershipUsage = { rows: 0, characters: 0 };

export type MembershipIndex = {
  readonly set: (member: Member) => void;
  readonly remove: (key: string) => void;
  readonly get: (key: string) => Member | undefined;
  /** All memberships of one lifecycle. */
  readonly of: (lifecycle: string) => readonly Member[];
  /** Usage of the lifecycle and of its owner. */
  readonly usage: (lifecycle: Lifecycle) => { readonly own: MembershipUsage; readonly owners: MembershipUsage };
  /** Rows that cover a concrete channel, by lifecycle. */
  readonly covering: (channel: string) => ReadonlyMap<string, readonly Member[]>;
  readonly all: () => Iterable<Member>;
  /** Rows in the `joining` or `leaving` state. */
  readonly unfinished: () => readonly Member[];
  readonly size: () => number;
};

type Index = Map<string, Map<string, Member>>;

export function createMembershipIndex(): MembershipIndex {
  const rows = new Map<string, Member>();
  const byLifecycle: Index = new Map();
  const exact: Index = new Map();
  const families: Index = new Map();
  /** How many joined families have a prefix of each length in characters (invariant 1). */
  const lengths = new Map<number, number>();
  const unfinished = new Map<string, Member>();
  const usage = new Map<string, MembershipUsage>();

  /** Lifecycle keys and owner tokens cannot collide, so they share a map. */
  const adjustUsage = ({ lifecycle, row: { pattern } }: Member, sign: 1 | -1): void => {
    for (const usageKey of [lifecycle.key, lifecycle.principal.owner]) {
      const { rows: before, characters } = usage.get(usageKey) ?? NO_USAGE;
      const after = { rows: before + sign, characters: characters + sign * pattern.length };
      if (after.rows === 0) usage.delete(usageKey);
      else usage.set(usageKey, after);
    }
  };
  const indexFor = ({ row: { pattern } }: Member): readonly [Index, string] =>
    isFamily(pattern) ? [families, pattern.slice(0, -2)] : [exact, pattern];
  const addTo = (index: Index, name: string, member: Member): void => {
    const members = index.get(name);
    if (members !== undefined) return void members.set(member.key, member);
    index.set(name, new Map([[member.key, member]]));
    if (index === families) lengths.set(name.length, (lengths.get(name.length) ?? 0) + 1);
  };
  const removeFrom = (index: Index, name: string, key: string): void => {
    const members = index.get(name);
    members?.delete(key);
    if (members?.size !== 0) return;
    index.delete(name);
    if (index !== families) return;
    const others = (lengths.get(name.length) ?? 0) - 1;
    if (others > 0) lengths.set(name.length, others);
    else lengths.delete(name.length);
  };
  const remove = (key: string): void => {
    const member = rows.get(key);
    if (member === undefined) return;
    rows.delete(key);
    unfinished.delete(key);
    adjustUsage(member, -1);
    removeFrom(byLifecycle, member.lifecycle.key, key);
    removeFrom(...indexFor(member), key);
  };

  return {
    set: (member) => {
      remove(member.key);
      rows.set(member.key, member);
      adjustUsage(member, 1);
      if (member.row.state === "joining" || member.row.state === "leaving") unfinished.set(member.key, member);
      addTo(byLifecycle, member.lifecycle.key, member);
      addTo(...indexFor(member), member);
    },
    remove,
    get: (key) => rows.get(key),
    of: (lifecycle) => [...(byLifecycle.get(lifecycle)?.values() ?? [])],
    usage: ({ key, principal: { owner } }) => ({
      own: usage.get(key) ?? NO_USAGE,
      owners: usage.get(owner) ?? NO_USAGE,
    }),
    covering: (channel) => {
      const found = new Map<string, Member[]>();
      const add = (members: Map<string, Member> | undefined): void => {
        for (const member of members?.values() ?? []) {
          const own = found.get(member.lifecycle.key);
          if (own === undefined) found.set(member.lifecycle.key, [member]);
          else own.push(member);
        }
      };
      add(exact.get(channel));
      for (let dot = channel.indexOf("."); dot !== -1; dot = channel.indexOf(".", dot + 1)) {
        if (lengths.has(dot)) add(families.get(channel.slice(0, dot)));
      }
      return found;
    },
    all: () => rows.values(),
    unfinished: () => [...unfinished.values()],
    size: () => rows.size,
  };
}

/** Whether the post at this CHAT sequence lies between the join and the leave. A `joining` row includes nothing yet. */
export function wasMemberAt({ row }: Member, sequence: number): boolean {
  switch (row.state) {
    case "joining":
      return false;
    case "left":
      return sequence > row.join && sequence <= row.leave;
    case "joined":
    case "leaving":
      return sequence > row.join;
  }
}
