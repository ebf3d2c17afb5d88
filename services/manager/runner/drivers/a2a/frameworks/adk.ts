/** Adapts to Google's ADK, which marks thoughts and tool traffic in metadata, and asks a person to confirm a tool call. */
import type { Part } from "@a2a-js/sdk";
import { z } from "zod";
import type { Confirmation } from "../confirmations.ts";
import { dataPart } from "../wire/parts.ts";
import type { Framework, Interruption, WaitingTask } from "./framework.ts";

const TOOL_TYPES = new Set<unknown>([
  "function_call",
  "function_response",
  "tool_call",
  "tool_response",
  "executable_code",
  "code_execution_result",
]);
const CONFIRMATION_CALL = "adk_request_confirmation";
/** ADK's default hint, which is meant for programs. */
const DEFAULT_HINT = /responding with a FunctionResponse/;

const ConfirmationCall = z.object({
  id: z.string(),
  name: z.literal(CONFIRMATION_CALL),
  args: z.object({
    originalFunctionCall: z.object({ name: z.string(), args: z.unknown().optional() }),
    toolConfirmation: z.object({ hint: z.string().optional() }).optional(),
  }),
});

const isToolTraffic = ({ metadata }: Part): boolean => TOOL_TYPES.has(metadata?.["adk_type"]);

export const adk: Framework = {
  isThought: ({ metadata }) => metadata?.["adk_thought"] === true,
  isToolTraffic,
  isDecision: isToolTraffic,
  interruptionOf,
};

function interruptionOf({ message }: WaitingTask): Interruption | undefined {
  const calls = (message?.parts ?? []).flatMap((part) => confirmationIn(part) ?? []);
  if (calls.length === 0) return undefined;
  return {
    kind: "confirmation",
    calls,
    decide: (approved) => calls.map(({ id }, index) => decisionPart(id, approved[index] === true)),
  };
}

function confirmationIn({ content, metadata }: Part): Confirmation | undefined {
  const call = metadata?.["adk_type"] === "function_call" ? ConfirmationCall.safeParse(content?.value).data : undefined;
  if (call === undefined) return undefined;
  const { originalFunctionCall: original, toolConfirmation: { hint = "" } = {} } = call.args;
  const ownHint = hint === "" || DEFAULT_HINT.test(hint) ? undefined : hint;
  return { id: call.id, tool: original.name, input: original.args, hint: ownHint };
}

const decisionPart = (id: string, confirmed: boolean): Part => ({
  ...dataPart({ id, name: CONFIRMATION_CALL, response: { confirmed } }),
  metadata: { adk_type: "function_response" },
});
