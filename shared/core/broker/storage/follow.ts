/**
 * Like a KV watch, but on demand: each `refresh` passes the rows written since the last one to a callback.
 *
 * When `refresh` resolves, every row that the leader had at the time of the call has been reported. Pages may come from
 * a lagging replica, so a leader read confirms the end.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { parseJson } from "../../contract/json.ts";
import { type Page, isKvTombstone, leaderNext, directPage } from "./reads.ts";
import { entriesInRanges } from "./leader.ts";
import { kvKey, kvKeyOf } from "../../contract/broker-subjects.ts";
import { bucketStream } from "../../contract/names.ts";

export type FollowedRow = {
  readonly key: string;
  readonly seq: number;
  /** `undefined` if the row was deleted or is not JSON. */
  readonly value: unknown;
};

export type Follower = {
  readonly refresh: () => Promise<void>;
  /** Sequence of the last reported row. */
  readonly seq: () => number;
};

export type FollowOptions = {
  /** A key pattern. Default: all keys. */
  readonly filter?: string;
  /** Use "leader" if the bucket has no direct gets. */
  readonly via?: "direct" | "leader";
};

type Stored = Awaited<ReturnType<typeof leaderNext>> & object;

const PAGE = 1000;

/**
 * With `onReset`, the follower starts over when the broker may have restarted and lost rows; the callback must discard
 * the rows seen so far. Without it, the caller must replace the follower in that case.
 */
export function follow(
  nc: NatsConnection,
  bucket: string,
  onRow: (row: FollowedRow) => void,
  onReset?: () => void,
  options: FollowOptions = {},
): Follower {
  const stream = bucketStream(bucket);
  const filter = kvKey(bucket, options.filter ?? ">");
  let seq = 0;
  let serverId = nc.info?.server_id;
  const report = (entry: Stored): void => {
    seq = entry.seq;
    const key = kvKeyOf(bucket, entry.subject);
    if (key !== undefined) onRow({ key, seq, value: isKvTombstone(entry.headers) ? undefined : parseJson(entry.data) });
  };
  const readPage = (fromSeq: number): Promise<Page> => directPage(nc, stream, { filter, fromSeq, batch: PAGE });
  const reportPages = async (): Promise<void> => {
    for (let page: Page | undefined = await readPage(seq + 1); page !== undefined;) {
      const { messages, nextSeq }: Page = page;
      // The broker reads the next page while this one is parsed.
      [page] = await Promise.all([
        nextSeq === undefined ? undefined : readPage(nextSeq),
        Promise.resolve().then(() => messages.forEach(report)),
      ]);
    }
  };
  const reportFromLeader = async (): Promise<void> =>
    (await entriesInRanges(nc, { stream, filter, after: seq })).forEach(report);
  const refresh = async (): Promise<void> => {
    for (;;) {
      const next = await leaderNext(nc, stream, filter, seq + 1);
      if (onReset !== undefined && nc.info?.server_id !== serverId) {
        serverId = nc.info?.server_id;
        seq = 0;
        onReset();
        continue;
      }
      if (next === undefined) return;
      report(next);
      await (options.via === "leader" ? reportFromLeader() : reportPages());
    }
  };
  return { refresh, seq: () => seq };
}
