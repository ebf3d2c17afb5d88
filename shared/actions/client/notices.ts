/**
 * Receives notices: the core NATS messages with which the provisioner tells a caller that a goal's decision or result
 * has been stored. A notice can be lost, so waiting code also polls.
 *
 * Invariant: only the provisioner can publish on a notice subject. The broker can be made to deliver other messages to
 * this subscription, but they keep their own subject or are not a valid status.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { LRUCache } from "lru-cache";
import { GoalStatus } from "../contract/goal-shapes.ts";
import { withFastPath } from "../../core/contract/hot-schema.ts";
import { parseJson } from "../../core/contract/json.ts";
import { isTerminal } from "../contract/goal.ts";
import { type Submitter, noticeFilter, noticeSubject } from "../contract/subjects.ts";

export type NoticeWatch = {
  /** The latest status received. */
  readonly latest: () => GoalStatus | undefined;
  /** Waits for a notice, `wake`, the signal or the timeout. Returns at once if one came since the last call. */
  readonly changed: (timeoutMs: number, signal?: AbortSignal) => Promise<void>;
  readonly wake: () => void;
  readonly stop: () => void;
};

export type Notices = (endpoint: string, id: string) => NoticeWatch;

export const isFinal = ({ state }: GoalStatus): boolean => state === "rejected" || isTerminal(state);

/** A quick goal finishes before its caller starts to wait, so recent results are kept. */
const RECENT = { max: 1024, maxSize: 1024 * 1024, ttl: 60_000 };

type Listener = (status?: GoalStatus) => void;

export function subscribeToNotices(nc: NatsConnection, space: string, submitter: Submitter): Notices {
  const listeners = new Map<string, Set<Listener>>();
  const recent = new LRUCache<string, GoalStatus>(RECENT);
  nc.subscribe(noticeFilter(space, { submitter }), {
    callback: (error, message) => {
      const status = error === null ? withFastPath(GoalStatus).safeParse(parseJson(message.data)).data : undefined;
      if (status === undefined) return;
      if (isFinal(status)) recent.set(message.subject, status, { size: message.data.length });
      for (const listener of listeners.get(message.subject) ?? []) listener(status);
    },
  });
  void nc.closed().then(() => listeners.forEach((group) => group.forEach((listener) => listener())));

  return (endpoint, id) => {
    const subject = noticeSubject(space, { endpoint, id, ...submitter });
    let latest = recent.get(subject);
    let hasChanged = latest !== undefined;
    let resume: (() => void) | undefined;
    const listener: Listener = (status = latest) => {
      if (latest === undefined || !isFinal(latest)) latest = status;
      hasChanged = true;
      resume?.();
    };
    const wake = (): void => listener();
    const group = listeners.get(subject) ?? new Set();
    listeners.set(subject, group.add(listener));
    return {
      latest: () => latest,
      wake,
      changed: async (timeoutMs, signal) => {
        if (!hasChanged && timeoutMs > 0 && signal?.aborted !== true) {
          const timer = setTimeout(wake, timeoutMs);
          signal?.addEventListener("abort", wake);
          await new Promise<void>((resolve) => (resume = resolve));
          signal?.removeEventListener("abort", wake);
          clearTimeout(timer);
        }
        hasChanged = false;
        signal?.throwIfAborted();
      },
      stop: () => {
        if (group.delete(listener) && group.size === 0) listeners.delete(subject);
      },
    };
  };
}
