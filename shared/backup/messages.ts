/**
 * Reads every message of a stream from its leader, in order, with concurrent gets by sequence.
 *
 * A JetStream snapshot would be faster, but can only be restored unchanged. A restore must give the stream of role
 * requests a new creation time (§8.1), and move members' copies of posts to the subjects of their new lifecycles.
 *
 * Invariants
 * 1. At most `WINDOW` messages are in memory.
 * 2. A leader election delays the read but skips no message.
 */
import type { MsgHdrs, NatsConnection } from "@nats-io/transport-node";
import { Match } from "@nats-io/transport-node";
import { retry } from "../core/async/retry.ts";
import { isUnreachable } from "../core/contract/errors.ts";
import { type StoredEntry, leaderGet, leaderNext } from "../core/broker/storage/reads.ts";
import type { Line } from "./format.ts";

const WINDOW = 64;
/** Long enough for a leader election. */
const RETRY_TIMEOUT_MS = 60_000;
const RETRY_DELAY_MS = 250;

/** Yields the messages from `fromSeq` to `toSeq` inclusive, skipping deleted ones. */
export async function* storedMessages(
  nc: NatsConnection,
  stream: string,
  fromSeq: number,
  toSeq: number,
): AsyncGenerator<StoredEntry> {
  let next = fromSeq;
  let gapLength = 0;
  let ahead: Promise<StoredEntry | undefined>[] = [];
  const fill = (): void => {
    while (ahead.length < WINDOW && next <= toSeq) {
      // Copy the value, because `next` will have advanced by the time that a retry runs.
      const seq = next;
      const read = retryWhileLeaderless(() => leaderGet(nc, stream, seq));
      // The rejection is handled when this read is awaited below.
      read.catch(() => undefined);
      ahead.push(read);
      next += 1;
    }
  };
  for (fill(); ahead.length > 0; fill()) {
    const entry = await ahead.shift();
    if (entry !== undefined) {
      gapLength = 0;
      yield entry;
      continue;
    }
    gapLength += 1;
    if (gapLength < WINDOW) continue;
    // Skip a long gap with one request.
    const firstUnreadSeq = next - ahead.length;
    const afterGap = await retryWhileLeaderless(() => leaderNext(nc, stream, ">", firstUnreadSeq));
    ahead = [];
    gapLength = 0;
    next = afterGap?.seq ?? toSeq + 1;
  }
}

export function retryWhileLeaderless<T>(read: () => Promise<T>): Promise<T> {
  return retry({ retryIf: isUnreachable, delay: RETRY_DELAY_MS, timeoutMs: RETRY_TIMEOUT_MS }, read);
}

/** These headers are instructions to the broker and must not be published again. */
const CONTROL_HEADER = /^nats-/i;

/** Converts a stored message to its form in a backup. */
export function lineOf({ seq, timeMs, subject, headers, data }: StoredEntry): Line {
  const retained = headers === undefined ? [] : headerLines(headers);
  return {
    seq,
    at: Math.max(0, Math.floor(timeMs)),
    subject,
    ...(retained.length === 0 ? {} : { headers: retained }),
    data: Buffer.from(data).toString("base64"),
  };
}

function headerLines(headers: MsgHdrs): [string, string[]][] {
  return headers
    .keys()
    .filter((name) => !CONTROL_HEADER.test(name))
    .map((name) => [name, headers.values(name, Match.Exact)]);
}
