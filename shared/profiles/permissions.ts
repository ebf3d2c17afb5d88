/**
 * Converts grant rows to the permissions in a user JWT.
 *
 * Invariants
 * 1. Every subscribe allow that ends in `*` is paired with the deny `<entry>.>`. Without it the broker accepts a
 *    subscription to `a.>` under the allow `a.*`.
 * 2. An empty allow list becomes an explicit deny-all, because NATS treats a missing list as allow-all.
 * 3. No deny overlaps another allow. Denies take precedence, so granting `a.*` would silently disable `a.b.c`. Such a
 *    pair is rejected with an error that names both.
 */
import { contains, overlap } from "../core/contract/channels.ts";
import { badRequest } from "../core/contract/errors.ts";
import type { Account, Row } from "../core/contract/permission-row.ts";

export type PermissionSide = { readonly allow: string[]; readonly deny: string[] };
export type Permissions = { readonly pub: PermissionSide; readonly sub: PermissionSide };

type SubRow = Extract<Row, { op: "sub" }>;

/** Builds permissions from the rows for `account`. Throws `bad-request` on an overlap (invariant 3). */
export function permissionsOf(rows: readonly Row[], account: Account): Permissions {
  const accountRows = rows.filter((row) => row.account === account);
  const publish = unique(accountRows.filter((row) => row.op === "pub").map((row) => row.subject));
  const subs = withoutContained(accountRows.filter((row) => row.op === "sub"));
  assertNoDenyOverlap(subs);
  const denies = unique(subs.flatMap((row) => pairedDeny(row.subject)));
  return {
    pub: publish.length === 0 ? DENY_ALL : { allow: publish, deny: [] },
    sub: subs.length === 0 ? DENY_ALL : { allow: unique(subs.map(subscribeEntry)), deny: denies },
  };
}

/** Drops rows that another row covers, so that `a.*` adds no deny when `a.>` is also granted. */
function withoutContained(subs: readonly SubRow[]): SubRow[] {
  // Comparing the text around the wildcards first keeps this fast for hundreds of rows.
  const patterns = subs.flatMap(({ subject, queue }) => {
    const literals = subject.split(/[*>]/);
    const canCoverOthers = queue === undefined && literals.length > 1;
    return canCoverOthers ? [{ subject, prefix: literals[0] ?? "", suffix: literals.at(-1) ?? "" }] : [];
  });
  const isCovered = (inner: string): boolean =>
    patterns.some(
      ({ subject, prefix, suffix }) =>
        inner.endsWith(suffix) && inner.startsWith(prefix) && subject !== inner && contains(subject, inner),
    );
  return subs.filter((row) => row.queue !== undefined || !isCovered(row.subject));
}

function assertNoDenyOverlap(subs: readonly SubRow[]): void {
  for (const row of subs) {
    const [deny] = pairedDeny(row.subject);
    const conflict = deny === undefined ? undefined : subs.find((other) => overlap(deny, other.subject));
    if (conflict === undefined) continue;
    throw badRequest(
      `cannot grant both ${row.subject} and ${conflict.subject} in one credential: the broker would deny the second`,
      "next to an entry that ends in *, list only channels of the same depth, or use a pattern that ends in >",
    );
  }
}

const DENY_ALL: PermissionSide = { allow: [], deny: [">"] };

function subscribeEntry(row: SubRow): string {
  return row.queue === undefined ? row.subject : `${row.subject} ${row.queue}`;
}

/** Returns the deny that stops a trailing `*` from matching more than one token. */
export function pairedDeny(subject: string): string[] {
  return subject === "*" || subject.endsWith(".*") ? [`${subject}.>`] : [];
}

function unique(list: readonly string[]): string[] {
  return [...new Set(list)];
}
