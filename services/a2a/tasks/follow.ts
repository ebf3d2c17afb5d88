/** Follows a task until it has ended, or asks a new question. */
import type { Part, StreamResponse } from "@a2a-js/sdk";
import { pause } from "../../../shared/core/async/wait.ts";
import type { CallContext } from "./context.ts";
import { type Snapshot, isInProgress } from "./progress.ts";
import { answerArtifact, metadataOf, partsOf, statusIdOf, statusOf, textPart } from "./render.ts";
import { readSnapshot } from "./tasks.ts";

/** Nothing announces a run's checkpoint, or a message that another instance has received. */
const POLL = { firstMs: 100, maxMs: 2000 };

const openRequestOf = ({ task: { work }, progress }: Snapshot): string | undefined =>
  "requestId" in work && isInProgress(progress.state) ? work.requestId : undefined;

async function nextStatus(context: CallContext, known: Snapshot): Promise<Snapshot> {
  const { session, signal } = context;
  const requestId = openRequestOf(known);
  if (requestId !== undefined) await session.requests.get(requestId).result({ signal });
  for (let delay = POLL.firstMs; ; delay = Math.min(delay * 2, POLL.maxMs)) {
    signal.throwIfAborted();
    const current = await readSnapshot(context, known.task.id);
    if (statusIdOf(current) !== statusIdOf(known)) return current;
    await pause(delay, signal);
  }
}

export async function waitForResult(context: CallContext, first: Snapshot): Promise<Snapshot> {
  let current = first;
  while (isInProgress(current.progress.state)) current = await nextStatus(context, current);
  return current;
}

/** Yields what happens to a task that has not ended. */
export async function* updatesAfter(
  context: CallContext,
  first: Snapshot,
  sendsDrafts = true,
): AsyncGenerator<StreamResponse, void> {
  let current = first;
  do {
    const draft = sendsDrafts ? yield* streamDraft(context, current) : "";
    current = await nextStatus(context, current);
    yield* concludingUpdates(context, current, draft);
  } while (isInProgress(current.progress.state));
}

/** Yields the answer as the agent writes it. Returns the text that the caller then has. */
async function* streamDraft(context: CallContext, snapshot: Snapshot): AsyncGenerator<StreamResponse, string> {
  const requestId = openRequestOf(snapshot);
  if (requestId === undefined) return "";
  const request = context.session.requests.get(requestId);
  let draft: string | undefined;
  for await (const { text, added, isRestart } of request.stream({ signal: context.signal })) {
    const append = draft !== undefined && !isRestart;
    // The text of a request that has ended may be a question, which is not an artifact.
    if (!append && (await request.status()).endedAt !== undefined) break;
    if (draft === undefined && snapshot.progress.state === "submitted")
      yield await statusUpdate(context, { ...snapshot, progress: { ...snapshot.progress, state: "working" } });
    yield artifactUpdate(snapshot, [textPart(added)], { append, lastChunk: false });
    draft = text;
  }
  return draft ?? "";
}

/**
 * Replaces the draft with the whole answer, because ADK keeps only the last chunk. Empties a draft that was no answer.
 * Then gives the status.
 */
export async function* concludingUpdates(
  context: CallContext,
  snapshot: Snapshot,
  draft: string,
): AsyncGenerator<StreamResponse, void> {
  if (snapshot.progress.state === "completed")
    yield artifactUpdate(snapshot, await partsOf(context, snapshot), { append: false, lastChunk: true });
  else if (draft !== "") yield artifactUpdate(snapshot, [], { append: false, lastChunk: false });
  yield await statusUpdate(context, snapshot);
}

async function statusUpdate(context: CallContext, snapshot: Snapshot): Promise<StreamResponse> {
  const { id: taskId, contextId } = snapshot.task;
  const value = { taskId, contextId, status: await statusOf(context, snapshot), metadata: metadataOf(snapshot) };
  return { payload: { $case: "statusUpdate", value } };
}

function artifactUpdate(
  { task }: Snapshot,
  parts: Part[],
  chunk: { append: boolean; lastChunk: boolean },
): StreamResponse {
  const value = {
    taskId: task.id,
    contextId: task.contextId,
    artifact: answerArtifact(parts),
    metadata: undefined,
    ...chunk,
  };
  return { payload: { $case: "artifactUpdate", value } };
}
