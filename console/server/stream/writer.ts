/**
 * Writes notices to one browser as JSON lines, with heartbeats.
 *
 * Invariants
 * 1. While the browser does not read, only the names of changed topics are kept. It gets one notice for each later.
 * 2. A browser that reads nothing for `MAX_BLOCKED_HEARTBEATS` heartbeats is disconnected.
 */
import type { Writable } from "node:stream";
import type { Notice, StreamLine, Topic } from "./topics.ts";

/** Below the idle timeouts of common proxies. The page gives up after 25 seconds of silence. */
export const HEARTBEAT_MS = 10_000;
const MAX_BLOCKED_HEARTBEATS = 6;

export type NoticeResult = "sent" | "deferred";

export function createNoticeWriter(out: Writable, count: (result: NoticeResult) => void): (notice: Notice) => void {
  const deferred = new Set<Topic>();
  let blockedHeartbeats = 0;
  const write = (line: StreamLine): void => void out.write(`${JSON.stringify(line)}\n`);
  const send = (notice: Notice): void => {
    if (out.destroyed || out.writableEnded) return;
    count(out.writableNeedDrain ? "deferred" : "sent");
    if (out.writableNeedDrain) deferred.add(notice.topic);
    else write(notice);
  };
  out.on("drain", () => {
    blockedHeartbeats = 0;
    const topics = [...deferred];
    deferred.clear();
    for (const topic of topics) send({ topic });
  });
  const heartbeat = setInterval(() => {
    if (!out.writableNeedDrain) return write({});
    blockedHeartbeats += 1;
    if (blockedHeartbeats >= MAX_BLOCKED_HEARTBEATS) out.destroy();
  }, HEARTBEAT_MS);
  out.once("close", () => clearInterval(heartbeat));
  write({});
  return send;
}
