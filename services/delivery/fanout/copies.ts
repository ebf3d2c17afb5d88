/**
 * Selects a post's recipients and builds its copies (§4, §8).
 *
 * Invariants
 * 1. A copy has the post's payload, and headers for its source, its kind and the per-member limit. The sender's headers
 *    are dropped, including the message id, because a duplicate id would abort the whole batch.
 * 2. Targets are sorted by lifecycle, so any writer can resume a post that spans several batches.
 * 3. A target's current read list covers the channel.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { StoredEntry } from "../../../shared/core/broker/storage/reads.ts";
import { type CopyKind, Header } from "../../../shared/core/contract/headers.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { messageKey } from "../../../shared/messaging/contract/handled.ts";
import { type CotalMessage, readDelivery } from "../../../shared/messaging/contract/message.ts";
import { parseLifecycle } from "../../../shared/messaging/rows.ts";
import { type Member, wasMemberAt } from "./membership-index.ts";
import type { MemberCache } from "./member-cache.ts";

export type Post = {
  readonly entry: StoredEntry;
  readonly channel: string;
  readonly message: CotalMessage;
  /** The key under which members report the post as handled. */
  readonly key: string | undefined;
};

/** A recipient of copies. */
export type Target = {
  /** The lifecycle's key, `owner.actor.uid`. */
  readonly lifecycle: string;
  readonly uid: string;
  /** The subject for this member's copies. */
  readonly subject: string;
  /** The memberships that cover the channel. Empty for a mention. */
  readonly rows: readonly Member[];
};

/** Allowance for copy and batch headers, excluding the source subject. */
const HEADER_BYTES = 1024;

/** Returns `undefined` if the post is invalid, or too large to copy (which client payload limits normally prevent). */
export function readPost({ info }: NatsConnection, entry: StoredEntry): Post | undefined {
  if (entry.data.length + entry.subject.length + HEADER_BYTES > (info?.max_payload ?? Infinity)) return undefined;
  const read = readDelivery(entry.subject, entry.data, entry.headers?.keys() ?? []);
  if (!read.ok) return undefined;
  const { target, message } = read.delivery;
  return { entry, channel: target, message, key: messageKey(read.delivery) };
}

/** Returns past and present members who may read the channel, sorted. `shouldReceive` filters them for one post. */
export function targetsOf(memberCache: MemberCache, space: string, channel: string): Target[] {
  const found: Target[] = [];
  const { dlv: copySubject } = spaceSubjects(space);
  for (const [lifecycle, rows] of memberCache.memberships.covering(channel)) {
    const member = rows[0]?.lifecycle;
    if (member === undefined || !memberCache.reads(lifecycle, channel)) continue;
    found.push({ lifecycle, uid: member.uid, subject: copySubject(member.principal, member.uid), rows });
  }
  return sortTargets(found);
}

/** Sorts by code unit, so that the order does not depend on the locale. */
export function sortTargets(targets: Target[]): Target[] {
  return targets.sort((a, b) => (a.lifecycle < b.lifecycle ? -1 : 1));
}

/** Builds a target without memberships, so `shouldReceive` does not apply to it. */
export function targetOf(space: string, lifecycle: string): Target {
  const parsed = parseLifecycle(lifecycle);
  if (parsed === undefined) throw new TypeError("not a lifecycle");
  return { lifecycle, uid: parsed.uid, subject: spaceSubjects(space).dlv(parsed.principal, parsed.uid), rows: [] };
}

export function shouldReceive({ rows }: Target, sequence: number): boolean {
  return rows.some((row) => wasMemberAt(row, sequence));
}

/** `limit` is how many copies the stream currently retains for one member. */
export function copyHeaders({ entry }: Post, kind: CopyKind, limit: string): Readonly<Record<string, string>> {
  return {
    [Header.SourceSubject]: entry.subject,
    [Header.SourceSequence]: String(entry.seq),
    [Header.CopyKind]: kind,
    [Header.DeliveryLimit]: limit,
  };
}
