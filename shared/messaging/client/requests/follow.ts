/** Waits for a request that this actor has sent. It reads nothing from the inbox, so several sessions can wait. */
import { deferred } from "../../../core/async/deferred.ts";
import { repeat } from "../../../core/async/retry.ts";
import { pause, waitAtMost } from "../../../core/async/wait.ts";
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";
import type { ReadCommand } from "../../../endpoints/client/builtin-digests.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import { LONG_POLL_DEADLINE_MS } from "../../../endpoints/client/transient.ts";
import { WatchAnswer } from "../../../endpoints/contract/records.ts";
import { EndpointName } from "../../../endpoints/contract/wire/names.ts";
import { REPLY_WATCH } from "../../contract/direct-watch.ts";
import { type RequestStatus, statusOfReport } from "../../contract/request-status.ts";
import { isOpenState } from "../../contract/requests.ts";
import { DraftReader, type TextChange } from "./drafts.ts";
import type { RequestLink, UpdateListener } from "./link.ts";

/** Yields the text as it is written if `wantsText` is set, and returns the result. */
export type Follow = (
  id: string,
  wantsText: boolean,
  signal?: AbortSignal,
) => AsyncGenerator<TextChange, RequestStatus>;

/** The state is read at least this often, in case an update was lost. */
const POLL_MS = 15_000;
/** After the deadline, because this machine's clock may be ahead of the service's. */
const OVERDUE_POLL_MS = 500;
const WATCH_RETRY_MS = 1000;

export function createFollower(link: RequestLink, call: Call): Follow {
  const following = new Set<AbortController>();
  let isWatching = false;
  link.closing.addEventListener("abort", () => following.forEach((each) => each.abort()));

  /** A client that only sets `replyTo` sends no update, so one long poll looks for replies to all requests. */
  const watchReplies = async (): Promise<void> => {
    if (isWatching) return;
    isWatching = true;
    let cursor: number | undefined;
    await repeat({ delay: 0, signal: link.closing }, async () => {
      isWatching = following.size > 0;
      if (!isWatching) return "done";
      const args = { ...REPLY_WATCH, wait: true, ...(cursor !== undefined && { cursor }) };
      try {
        const options = { deadlineMs: LONG_POLL_DEADLINE_MS };
        const reply = await call(EndpointName.Delivery, "watch" satisfies ReadCommand, args, options);
        const page = WatchAnswer.parse(reply.data);
        link.recheck(cursor === undefined ? undefined : (page.repliedTo ?? []));
        cursor = page.cursor;
      } catch {
        // Each follower's own reads report an error that lasts.
        await pause(WATCH_RETRY_MS, link.closing);
      }
      return undefined;
    });
  };

  return async function* follow(id, wantsText, signal) {
    const stopping = new AbortController();
    const stop = (): void => stopping.abort();
    if (link.closing.aborted || signal?.aborted === true) throw stoppedWaiting(id);
    signal?.addEventListener("abort", stop);
    following.add(stopping);
    void watchReplies();
    try {
      return yield* untilEnded(link, id, wantsText, stopping.signal);
    } catch (error) {
      throw stopping.signal.aborted ? stoppedWaiting(id) : error;
    } finally {
      following.delete(stopping);
      signal?.removeEventListener("abort", stop);
    }
  };
}

async function* untilEnded(link: RequestLink, id: string, wantsText: boolean, signal: AbortSignal): ReturnType<Follow> {
  const draft = new DraftReader();
  let agent: string | undefined;
  let readAt = 0;
  let woken = deferred<void>();
  let awaitsResend = false;

  const askForDraft = (): void => {
    if (wantsText && agent !== undefined) link.send(agent, { kind: "resend", id });
  };
  const receive: UpdateListener = (update, from) => {
    if (update.kind === "changed") readAt = 0;
    if (update.kind === "text" && wantsText && from === agent) {
      const hasGap = !draft.receive(update);
      if (hasGap && !awaitsResend) askForDraft();
      awaitsResend = hasGap;
    }
    woken.resolve();
  };
  const readStatus = async (): Promise<RequestStatus> => {
    // An update that arrives during the read sets this back, and so causes another read.
    readAt = Date.now() + POLL_MS;
    const status = statusOfReport(await link.command({ op: "status", id }, { signal, limitMs: Infinity }));
    readAt = Math.min(readAt, Math.max(status.expiresAt, Date.now() + OVERDUE_POLL_MS));
    const needsDraft = status.agent !== agent || awaitsResend;
    agent = status.agent;
    if (needsDraft && isOpenState(status.state)) askForDraft();
    return status;
  };

  const stopListening = link.listen(id, receive);
  signal.addEventListener("abort", () => woken.resolve());
  try {
    for (;;) {
      signal.throwIfAborted();
      woken = deferred();
      const status = Date.now() >= readAt ? await readStatus() : undefined;
      if (status?.state === "answered" || status?.state === "needs-input") draft.finish(status.text);
      const change = wantsText ? draft.take() : undefined;
      if (change !== undefined) yield change;
      if (status !== undefined && !isOpenState(status.state)) return status;
      await waitAtMost(woken.promise, Math.max(0, readAt - Date.now()));
    }
  } finally {
    stopListening();
  }
}

const stoppedWaiting = (id: string): CotalError =>
  new CotalError(ErrorCode.Cancelled, `stopped waiting for ${id}, which may still be open`, {
    outcome: Outcome.Unknown,
    next: "fetch its result later by its id, or cancel it",
  });
