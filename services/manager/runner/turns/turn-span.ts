/** The span of a turn. All attempts at one input share it, and the last one records it. See `../tracing/span.ts`. */
import { LRUCache } from "lru-cache";
import { GenAi, SpanAttribute } from "../../../../shared/core/contract/span-attributes.ts";
import { activeTracer } from "../../../../shared/core/tracing/tracer.ts";
import { LEFT_TO_OTHERS } from "../../../../shared/requests/client/work.ts";
import { requestIdOf } from "../../../../shared/requests/contract/requests.ts";
import { contentJson, textMessage } from "../tracing/content.ts";
import { type OpenSpan, beginSpan } from "../tracing/span.ts";
import type { Work } from "../work/work.ts";
import type { TurnContext } from "./context.ts";
import type { Ending } from "./failure-policy.ts";
import { upToEntries } from "../../../../shared/core/cache-limit.ts";

export type TurnSpan = Pick<OpenSpan, "trace"> & {
  /** Call after the prompt. */
  readonly noteAttempt: (ending: Ending, tokens: number | undefined) => void;
  /** Call when the turn is over. Records nothing if its input gets another turn, here or elsewhere. */
  readonly endUnlessRepeated: () => void;
};

type Attempts = { readonly startedAt: number; readonly count: number; readonly tokens: number | undefined };

/** By the span's `traceparent`. If an entry is missing, the span only starts later. */
const earlierAttempts = new LRUCache<string, Attempts>(upToEntries(10_000));

/** `key` is that of the turn's input. */
export function beginTurnSpan(context: TurnContext, work: Work, key: string): TurnSpan | undefined {
  if (activeTracer() === undefined) return undefined;
  // A request's key can differ at another holder.
  const workId = requestIdOf(work.request?.id) ?? work.key;
  const span = beginSpan(work.details.trace, key === work.key ? workId : key);
  if (span === undefined) return undefined;
  const { traceparent } = span.trace;
  let attempts = earlierAttempts.get(traceparent) ?? { startedAt: Date.now(), count: 0, tokens: undefined };
  let ending: Ending | undefined;
  return {
    trace: span.trace,
    noteAttempt: (latest, used) => {
      const tokens = used === undefined ? attempts.tokens : (attempts.tokens ?? 0) + used;
      attempts = { ...attempts, count: attempts.count + 1, tokens };
      earlierAttempts.set(traceparent, attempts);
      ending = latest;
    },
    endUnlessRepeated: () => {
      const { queue, stopping } = context;
      if (stopping.aborted || work.whyUnneeded === LEFT_TO_OTHERS) return;
      if (queue.all().some((input) => input.key === key)) return;
      // Another holder may have finished the request.
      if (work.whyUnneeded !== undefined && attempts.count === 0) return;
      earlierAttempts.delete(traceparent);
      record(context, span, work, attempts, ending);
    },
  };
}

function record(
  { session: { me }, command, launch, transcript }: TurnContext,
  span: OpenSpan,
  work: Work,
  { startedAt, count, tokens }: Attempts,
  ending: Ending | undefined,
): void {
  const result = resultOf(work, ending);
  const isFailure = result !== "done" && result !== "cancelled";
  const answer = ending?.kind === "finished" ? textMessage("assistant", ending.end.text) : undefined;
  span.end({
    name: `invoke_agent ${launch.persona.name}`,
    kind: command.a2a === undefined ? "internal" : "client",
    startedAt,
    attributes: {
      [GenAi.Operation]: "invoke_agent",
      [GenAi.AgentId]: me.id,
      [GenAi.AgentName]: launch.persona.name,
      [GenAi.Model]: launch.persona.model,
      [SpanAttribute.RequestId]: requestIdOf(work.request?.id),
      [SpanAttribute.Requester]: work.requester.id,
      [SpanAttribute.Attempts]: count,
      [SpanAttribute.Tokens]: tokens,
      [SpanAttribute.Result]: result,
    },
    errorCode: isFailure ? result : undefined,
    content: () => ({
      [GenAi.InputMessages]: contentJson(transcript, [textMessage("user", work.message.text ?? "")]),
      [GenAi.OutputMessages]:
        answer && contentJson(transcript, [{ ...answer, finish_reason: isFailure ? "error" : "stop" }]),
    }),
  });
}

/** Without an `ending`, the input was given up before the prompt. */
function resultOf(work: Work, ending: Ending | undefined): string {
  if (ending?.kind === "finished") return ending.end.stoppedEarly === undefined ? "done" : "stopped-early";
  if (ending?.kind === "failed") return ending.cause === "timeout" ? "timeout" : (ending.error.outage ?? "failed");
  return ending === undefined && work.whyUnneeded === undefined ? "failed" : "cancelled";
}
