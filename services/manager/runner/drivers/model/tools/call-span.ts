/** The span of a model agent's tool call. It includes the wait for an approval. See `../../../tracing/span.ts`. */
import type { ResultStep, ToolCall } from "../../../../../../shared/requests/contract/conversations.ts";
import { beginSpan } from "../../../tracing/span.ts";
import { type EndedCall, endToolSpan } from "../../../tracing/tool-span.ts";
import type { CallContext, Tool } from "./tool.ts";

/** `run` resolves once the result is stored. If it rejects, a later attempt records the span, unless there will be none. */
export async function withToolSpan(
  context: CallContext,
  call: ToolCall,
  tools: readonly Tool[],
  run: (context: CallContext) => Promise<ResultStep>,
): Promise<ResultStep> {
  const { message, transcript, turn } = context;
  const span = beginSpan(message.trace, `call ${call.number}`);
  if (span === undefined) return run(context);
  // Any other name is the model's own text.
  const tool = tools.find(({ name }) => name === call.tool)?.name;
  const end = (outcome: EndedCall["outcome"], output: string): void =>
    endToolSpan(span, transcript, { id: call.id, tool, outcome, input: call.arguments, output });
  try {
    const result = await run({ ...context, message: { ...message, trace: span.trace } });
    end(result.outcome, result.text);
    return result;
  } catch (thrown) {
    if (turn.isInterrupted()) end("cancelled", "");
    throw thrown;
  }
}
