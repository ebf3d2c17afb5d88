/** Ends the span of a tool call, for any kind of agent. */
import { GenAi, SpanAttribute } from "../../../../shared/core/contract/span-attributes.ts";
import type { Transcript } from "../transcript.ts";
import type { OpenSpan } from "./span.ts";

export type EndedCall = {
  readonly id: string;
  readonly tool: string | undefined;
  readonly outcome: "done" | "failed" | "denied" | "unknown" | "cancelled";
  readonly input: string;
  readonly output: string;
};

/** A model or an agent program can put any text where a name or an id belongs. */
const asIdentifier = (text = ""): string | undefined => (/^[\w.-]{1,128}$/.test(text) ? text : undefined);

export function endToolSpan(span: OpenSpan, transcript: Transcript, call: EndedCall): void {
  const { outcome } = call;
  const tool = asIdentifier(call.tool) ?? "other";
  span.end({
    name: `execute_tool ${tool}`,
    kind: "internal",
    attributes: {
      [GenAi.Operation]: "execute_tool",
      [GenAi.ToolName]: tool,
      [GenAi.ToolCallId]: asIdentifier(call.id),
      [SpanAttribute.Result]: outcome,
    },
    errorCode: outcome === "done" || outcome === "cancelled" ? undefined : outcome,
    content: () => ({
      [GenAi.ToolArguments]: transcript.clean(call.input),
      [GenAi.ToolResult]: transcript.clean(call.output),
    }),
  });
}
