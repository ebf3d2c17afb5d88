/**
 * Finds a post's copy in a member's durable inbox.
 *
 * Copies are in post order, except that a join's backfill is written after newer ones. So try a binary search first,
 * then scan forwards from the time of the post, since a copy cannot be older than its post.
 *
 * The result is `absent` only if every possible copy was checked, and `unknown` if the read budget ran out first.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { type StoredEntry, leaderLast, leaderNext } from "../../../shared/core/broker/storage/reads.ts";
import { CopyKind, Header } from "../../../shared/core/contract/headers.ts";

export type Post = Pick<StoredEntry, "seq" | "timeMs" | "data">;
export type FoundCopy = { readonly seq: number; readonly timeMs: number; readonly why: CopyKind };

/** Reads remaining for one reply, shared by all its recipients. A large copy counts as several reads. */
export type ReadBudget = { left: number };
const BYTES_PER_READ = 4096;

/** Allows for clock skew between the leaders of the two streams. */
const CLOCK_SKEW_MS = 10_000;

export async function findCopy(
  nc: NatsConnection,
  { stream, subject }: { readonly stream: string; readonly subject: string },
  post: Post,
  budget: ReadBudget,
): Promise<FoundCopy | "absent" | "unknown"> {
  const charge = async (read: Promise<StoredEntry | undefined>): Promise<StoredEntry | undefined> => {
    const entry = await read;
    budget.left -= 1 + Math.floor((entry?.data.length ?? 0) / BYTES_PER_READ);
    return entry;
  };
  const next = (from: number): Promise<StoredEntry | undefined> => charge(leaderNext(nc, stream, subject, from));
  /** Binary search for the first copy that matches, assuming that all later ones match too. */
  const findFirst = async (matches: (entry: StoredEntry) => boolean, last: StoredEntry) => {
    let [low, high, found] = [1, last.seq, last];
    while (low < high && budget.left > 0) {
      const middle = Math.floor((low + high) / 2);
      const entry = await next(middle);
      if (entry === undefined) break;
      if (matches(entry)) [high, found] = [middle, entry];
      else low = entry.seq + 1;
    }
    return found;
  };

  if (budget.left <= 0) return "unknown";
  const last = await charge(leaderLast(nc, stream, subject));
  if (last === undefined) return "absent";
  const candidate = await findFirst((entry) => sourceOf(entry) >= post.seq, last);
  if (isCopyOf(candidate, post)) return copyOf(candidate);
  if (last.timeMs < post.timeMs - CLOCK_SKEW_MS) return budget.left > 0 ? "absent" : "unknown";
  const since = await findFirst(({ timeMs }) => timeMs >= post.timeMs - CLOCK_SKEW_MS, last);
  for (let entry: StoredEntry | undefined = since; entry !== undefined; entry = await next(entry.seq + 1)) {
    if (isCopyOf(entry, post)) return copyOf(entry);
    if (budget.left <= 0) return "unknown";
  }
  return "absent";
}

/** The CHAT sequence of the post that a copy was made from. */
const sourceOf = ({ headers }: StoredEntry): number => Number(headers?.get(Header.SourceSequence) ?? 0);

/** Compares the payload too, because sequences are reused after a stream rollback. */
function isCopyOf(entry: StoredEntry, post: Post): boolean {
  return sourceOf(entry) === post.seq && Buffer.compare(entry.data, post.data) === 0;
}

function copyOf({ seq, timeMs, headers }: StoredEntry): FoundCopy {
  const why = headers?.get(Header.CopyKind) === CopyKind.Mention ? CopyKind.Mention : CopyKind.Durable;
  return { seq, timeMs, why };
}
