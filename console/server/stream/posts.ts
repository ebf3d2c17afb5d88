/**
 * Detects new posts. A live post is only a signal to read the store: it has no sequence, and may never be stored. The
 * subscriptions are not joins, so they create no membership and acknowledge nothing.
 */
import { concreteChannel } from "../../../shared/core/contract/channels.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { createReads } from "../../../shared/messaging/client/reads.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { connectionOf } from "../../../shared/sdk/session/connection-of.ts";
import { type Message, messageOf } from "../api/conversations.ts";
import type { SourceContext } from "./context.ts";
import type { Reading, Source } from "./watcher.ts";

/** All of a channel's messages after the one with the sequence `afterSeq`. */
export type NewMessages = { readonly afterSeq: number; readonly messages: readonly Message[] };

/** Finds a post whose live copy was lost. */
const FALLBACK_MS = 30_000;
const POLL_MS = 1000;
/** More than one, because a post that is too large or is not text is returned without its sequence. */
const LAST_POSTS = 5;
/** The page fetches a larger batch itself. */
const MAX_PUSHED = 50;
const READ_MS = 10_000;

export function channelSource(context: SourceContext, name: string): Source {
  const { session } = context.login;
  const { subscribe, everyMs } = createSubscriber(context);
  let lastSeq: number | undefined;
  const read = async (): Promise<Reading> => {
    const channel = concreteChannel(name, { existing: true });
    const afterSeq = lastSeq;
    const added =
      afterSeq === undefined ? [] : await session.history(channel, { fromSeq: afterSeq + 1, limit: MAX_PUSHED });
    const isComplete = afterSeq !== undefined && added.length < MAX_PUSHED;
    const newest = isComplete ? added.at(-1) : (await session.history(channel, { limit: 1 }))[0];
    lastSeq = newest?.receivedSeq ?? afterSeq ?? 0;
    subscribe(channel);
    if (!isComplete || added.length === 0) return { version: lastSeq };
    const payload: NewMessages = { afterSeq, messages: added.map((item) => messageOf(session, item)) };
    return { version: lastSeq, payload };
  };
  return { read, everyMs, gapMs: 50, hasEarlyEvents: true };
}

export function postsSource(context: SourceContext): Source {
  const { session } = context.login;
  const { subscribe, everyMs } = createSubscriber(context);
  const reads = createReads(session.call, READ_MS);
  /** A signed-in session does not know its read list, so it can subscribe only if that covers every channel. */
  const findPatterns = async (): Promise<readonly string[]> => {
    try {
      await reads.frontier(">");
      return [">"];
    } catch (thrown) {
      if (isCode(thrown, ErrorCode.PermissionDenied)) return session.me.allowSubscribe ?? [];
      throw thrown;
    }
  };
  let patterns: readonly string[] | undefined;
  let lastSeq = 0;
  const read = async (): Promise<Reading> => {
    patterns ??= await findPatterns();
    const page = await reads.history({ channel: ">", readable: true, last: LAST_POSTS, fromSeq: lastSeq + 1 });
    lastSeq = page.messages.at(-1)?.seq ?? lastSeq;
    for (const pattern of patterns) subscribe(pattern);
    return { version: [lastSeq, page.unreadable] };
  };
  return { read, everyMs, hasEarlyEvents: true };
}

/**
 * `subscribe` does nothing if the subscription exists. Call it after each successful read, because the broker ends a
 * subscription when the user loses the right to it. `everyMs` gives a short interval while one is missing.
 */
function createSubscriber({ login: { session }, onEvent, signal }: SourceContext) {
  const subscriptions = new Map<string, { readonly unsubscribe: () => void }>();
  const refusedAt = new Map<string, number>();
  signal.addEventListener("abort", () => subscriptions.forEach((subscription) => subscription.unsubscribe()));
  const subscribe = (pattern: string): void => {
    if (signal.aborted || subscriptions.has(pattern)) return;
    // The delivery service can allow a read that the connection's older permissions do not.
    if (performance.now() - (refusedAt.get(pattern) ?? -Infinity) < FALLBACK_MS) return;
    refusedAt.delete(pattern);
    const callback = (error: Error | null): void => {
      if (error !== null) {
        subscriptions.delete(pattern);
        refusedAt.set(pattern, performance.now());
      }
      onEvent();
    };
    const subject = spaceSubjects(session.me.space).chatRead(pattern);
    subscriptions.set(pattern, connectionOf(session).subscribe(subject, { callback }));
    // A post may have arrived between the read and the subscription.
    onEvent();
  };
  return { subscribe, everyMs: (): number => (subscriptions.size > 0 && refusedAt.size === 0 ? FALLBACK_MS : POLL_MS) };
}
