/**
 * Cancels the server's tasks that nobody waits for.
 *
 * A request can end while the runner or the server is down, and its message may then never be delivered again. So the
 * stored tasks that no turn follows are checked at intervals.
 */
import { repeat } from "../../../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../../../shared/core/async/timings.ts";
import type { ReceivedMessage } from "../../../../../shared/requests/client/work.ts";
import type { RunnerContext } from "../../context.ts";
import type { SentMessage, Store } from "../../store.ts";
import type { ServerConnection } from "./connection.ts";
import { ServerOutage } from "./http.ts";

type Dependencies = {
  readonly context: RunnerContext;
  readonly store: Store;
  readonly connection: ServerConnection;
  readonly describe: (error: unknown) => string;
  /** The messages whose tasks a turn is following. */
  readonly followed: WeakSet<SentMessage>;
};

const CHECK_MS = pollInterval(10_000);
const CANCEL_TIMEOUT_MS = 5000;

const openTasks = ({ state }: Store): SentMessage[] =>
  (state.sentMessages ?? []).filter(({ task }) => task !== undefined);

/** Never rejects. If the server is down, `cancelAbandonedTasks` tries again. */
export async function cancelTask(
  { context, store, connection, describe }: Dependencies,
  sent: SentMessage,
): Promise<void> {
  const id = sent.taskId ?? sent.continues?.taskId;
  const client = connection.connected?.client;
  if (id === undefined || client === undefined) return;
  const isRetry = sent.task === "unneeded";
  try {
    await client.cancelTask(
      { tenant: "", id, metadata: undefined },
      { signal: AbortSignal.timeout(CANCEL_TIMEOUT_MS) },
    );
    sent.task = undefined;
  } catch (refusal) {
    sent.task = refusal instanceof ServerOutage ? "unneeded" : undefined;
    if (!isRetry) context.transcript.add("runner", `Its task may still be running: ${describe(refusal)}`);
  }
  store.saveSoon();
}

/** Runs until the runner stops. If the agent is then retired, all its open tasks are cancelled. */
export function cancelAbandonedTasks(
  deps: Dependencies,
  hasEnded: (request: ReceivedMessage) => Promise<boolean>,
): void {
  const { context, store, connection, describe, followed } = deps;
  const onError = (error: unknown): void =>
    context.transcript.add("runner", `Cannot check its open tasks: ${describe(error)}`);
  void repeat({ delay: CHECK_MS, signal: context.stopping, onError }, async () => {
    for (const sent of openTasks(store)) {
      if (connection.health.outage !== undefined || followed.has(sent)) continue;
      const isUnneeded = sent.task === "unneeded" || (sent.request !== undefined && (await hasEnded(sent.request)));
      if (isUnneeded) await cancelTask(deps, sent);
    }
  });
  context.onStop(async (how) => {
    if (how === "retire") await Promise.all(openTasks(store).map((sent) => cancelTask(deps, sent)));
  });
}
