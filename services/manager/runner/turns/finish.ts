/**
 * Ends a turn's inputs, with an answer or without one.
 *
 * Invariant: a message is acknowledged only after the broker has stored its answer or the notice that there will be none,
 * or after sending that has failed permanently.
 */
import { pause } from "../../../../shared/core/async/wait.ts";
import { ErrorCode, toCotalError } from "../../../../shared/core/contract/errors.ts";
import type { TurnEnd } from "../drivers/driver.ts";
import type { Input, Request } from "../store.ts";
import { sendAutomatic, sendNotice, sendRefusal } from "../work/replies.ts";
import { textOf } from "../work/request.ts";
import { type ToolUse, type Work, traitsOf } from "../work/work.ts";
import type { TurnContext } from "./context.ts";
import { isFromPerson } from "./queue.ts";

/** See `Turn`. */
type EndedTurn = {
  readonly key: string;
  readonly inputs: readonly Input[];
  readonly work: Work;
  readonly tools: ToolUse;
  readonly causes: readonly Input[];
  readonly replyTo: (request: Request) => Request;
};

const LOST_CONVERSATION = "it lost its conversation while it waited for a peer";

/** `steered` are the people's messages that the turn has handled besides its inputs. */
export async function complete(
  context: TurnContext,
  turn: EndedTurn,
  ownEnd: TurnEnd,
  steered: readonly Input[],
): Promise<undefined> {
  const { session, queue, parents, store, status, exchanges } = context;
  const { work, tools } = turn;
  if (parents.hasLostConversation(work.key, ownEnd)) return setAside(context, turn, "failed", LOST_CONVERSATION);
  const mayWait = tools.outcome === undefined && ownEnd.stoppedEarly === undefined;
  const waits = mayWait && parents.waitsAfter(work, tools, turn.inputs, textOf(tools, ownEnd));
  const end = waits ? ownEnd : parents.addKeptText(work.key, tools, withDenial(turn, ownEnd));
  if ([...turn.inputs, ...steered].some(isFromPerson)) exchanges.release();
  else if (tools.hasSent) exchanges.count(turn.causes);
  store.state.isFailing = undefined;
  if (store.state.hungCall?.keys.includes(turn.key) === true) store.state.hungCall = undefined;
  status.warn("turn", undefined);

  const conclusion = work.conclude(tools, end, waits);
  if (conclusion !== "ask-again" && !(await reply(context, turn, conclusion.send))) return;
  for (const input of turn.inputs) queue.setFailures(input, undefined);
  // The input stays queued, and its next prompt says what was wrong.
  if (conclusion === "ask-again") return;
  store.state.failedBeforeSuccess = store.state.failures.filter(([, count]) => count > 0).map(([key]) => key);
  queue.finish(turn.inputs.filter((input) => waits || traitsOf(input).isFromInbox));
  const noText = `read your message, but gave no final text; see cotal logs ${session.me.name}`;
  const answerSteered = (request: Request): Promise<void> =>
    end.text === "" ? sendNotice(session, request, noText) : sendAutomatic(session, request, end.text);
  // Before a workflow's result, which may end the run and retire the agent.
  for (const input of steered) {
    if (!(await reply(context, turn, answerSteered, input))) return;
    queue.finish([input]);
    status.count("steer");
  }
  conclusion.close();
}

/** Some programs end their turn at a denial. What they wrote before it, such as "I will reset it", is no answer. */
function withDenial({ tools, work }: EndedTurn, end: TurnEnd): TurnEnd {
  const hasAnswered = tools.outcome !== undefined || tools.answer !== undefined || tools.hasAskedPeer;
  if (tools.denial === undefined || hasAnswered || work.request === undefined) return end;
  const hasStopped = end.endedSilently === true || end.text === "";
  return hasStopped ? { ...end, stoppedEarly: tools.denial } : end;
}

/** Gives up on the inputs, and tells whoever waits for them. */
export async function setAside(
  context: TurnContext,
  turn: EndedTurn,
  status: "failed" | "cancelled",
  why: string,
): Promise<undefined> {
  const { session, queue, parents, transcript } = context;
  const { whyUnneeded, key } = turn.work;
  transcript.add("runner", `Set aside the message from ${turn.inputs[0]?.from}: ${whyUnneeded ?? why}`);
  if (whyUnneeded === undefined && !(await reply(context, turn, (request) => sendRefusal(session, request, why))))
    return;
  queue.finish(turn.inputs.filter((input) => traitsOf(input).isFromInbox));
  turn.work.giveUp?.(status, why);
  parents.close(key, "given-up");
}

/** Retries through a broker outage, which is cheaper than repeating the turn. Returns false if the runner stops. */
export async function reply(
  { stopping, transcript, timings }: TurnContext,
  turn: EndedTurn,
  send: (request: Request) => Promise<void>,
  { request }: Pick<Input, "request"> = turn.work,
): Promise<boolean> {
  while (!stopping.aborted) {
    try {
      if (request !== undefined) await send(turn.replyTo(request));
      return true;
    } catch (thrown) {
      const { code, message } = toCotalError(thrown);
      transcript.add("runner", `Cannot send the reply: ${message}`);
      if (code !== ErrorCode.Unavailable && code !== ErrorCode.DeadlineExceeded) return true;
      await pause(timings.retryMs, stopping);
    }
  }
  return false;
}
