/** Decides which posts count for a new `wait`. The result is a `Position`, which is recorded with its pending step. */
import type { Json } from "../../../../shared/core/contract/canonical.ts";
import type { EffectContext } from "../effect.ts";
import { ignoreRejection } from "../../runs/failures.ts";
import { lastPost } from "../../store/store.ts";
import { continuedPosition, eventIdOf } from "./continued-position.ts";
import { lossAfter } from "./next-post.ts";
import { branchCursor, lastSeenAt, parentOf, queueCursor } from "./post-cursors.ts";
import { Position, type WaitRequest } from "./types.ts";

/** The sequence of the newest post. */
export const chatPosition = ({ host }: EffectContext): Promise<number> => lastPost(host.store);

export async function startPosition(run: EffectContext, request: WaitRequest): Promise<Json> {
  const { event, since } = request.input;
  if (event.event === "idle" || event.event === "down") return { after: await chatPosition(run) };

  // The position follows from the earlier steps, so they must all be in the journal.
  const journal = await run.journal();
  await journal.flush();
  if (since === "start") return positionInQueue(run, request);
  if (since === "previous-step" || (run.row.revision ?? 0) < 3) return positionInBranch(run, request);
  return { ...("agent" in event && { agent: event.agent }), ...(await continuedPosition(run, request)) } as Json;
}

/** With `since: "start"`, a wait gets the oldest post that no wait for the same event has returned. */
async function positionInQueue(run: EffectContext, request: WaitRequest): Promise<Json> {
  const queue = eventIdOf(request.input.event);
  const { after, skip, checked = after } = await queueCursor(run, queue);
  // A refusal fails the step when it is performed.
  const loss = await lossAfter(run, request, checked, lastSeenAt(run, queue)).catch(ignoreRejection);
  return { queue, after, skip, checked, ...(loss && { loss }) };
}

/** Counts posts from the previous step of the branch, as every ordinary wait did before revision 3. */
async function positionInBranch(run: EffectContext, { key, input: { event } }: WaitRequest): Promise<Json> {
  const awaited = "agent" in event ? { agent: event.agent } : undefined;
  // An agent usually replies during its turn, so the first wait after a turn counts from that turn's start.
  const turnStart = awaited && startOfUnawaitedTurn(run, awaited.agent);
  // Before revision 1, a wait saw only later posts.
  if (!run.row.revision) return { ...awaited, after: turnStart ?? (await chatPosition(run)) };
  return { ...awaited, ...(await branchCursor(run, parentOf(key), turnStart)) };
}

/** The position at which the agent's latest turn or ask began, unless the run has waited for its reply since. */
function startOfUnawaitedTurn({ entries }: EffectContext, agent: string): number | undefined {
  const latest = entries.findLast(({ external }) => Position.safeParse(external).data?.agent === agent);
  if (latest === undefined || latest.kind === "wait") return undefined;
  return Position.parse(latest.external).after;
}
