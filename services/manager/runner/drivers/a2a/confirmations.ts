/** Reads and answers the requests with which Google's ADK asks a person to confirm a tool call. */
import type { Message, Part } from "@a2a-js/sdk";
import type { ToolCallUpdate } from "@agentclientprotocol/sdk";
import { z } from "zod";
import type { AgentQuestion } from "../../../../../shared/agents/contract/questions.ts";
import { partOf } from "./task-view.ts";

const CONFIRMATION_CALL = "adk_request_confirmation";
/** ADK's default hint, which is meant for programs. */
const DEFAULT_HINT = /responding with a FunctionResponse/;
/** Any other reply denies, because unclear text must never count as an approval. */
const APPROVAL = /^(?:approve|yes)[.!]?$/i;

const ConfirmationCall = z.object({
  id: z.string(),
  name: z.literal(CONFIRMATION_CALL),
  args: z.object({
    originalFunctionCall: z.object({ name: z.string(), args: z.unknown().optional() }),
    toolConfirmation: z.object({ hint: z.string().optional() }).optional(),
  }),
});

export type Confirmation = {
  readonly id: string;
  readonly tool: string;
  readonly input: unknown;
  readonly hint: string | undefined;
};

export function confirmationsIn(message: Message | undefined): Confirmation[] {
  return (message?.parts ?? []).flatMap(({ content, metadata }) => {
    const call =
      metadata?.["adk_type"] === "function_call" ? ConfirmationCall.safeParse(content?.value).data : undefined;
    if (call === undefined) return [];
    const { originalFunctionCall: original, toolConfirmation: { hint = "" } = {} } = call.args;
    const ownHint = hint === "" || DEFAULT_HINT.test(hint) ? undefined : hint;
    return { id: call.id, tool: original.name, input: original.args, hint: ownHint };
  });
}

/** What the agent's owner is asked to approve. */
export const toolCallOf = ({ id, tool, input, hint }: Confirmation): ToolCallUpdate => ({
  toolCallId: id,
  title: `Call the tool ${tool}`,
  kind: "other",
  rawInput: input,
  content: hint === undefined ? [] : [{ type: "content", content: { type: "text", text: hint } }],
});

/** What the sender is asked, under `confirmations: sender`. One reply decides all the calls. */
export function questionFor(confirmations: readonly Confirmation[]): AgentQuestion {
  const lines = confirmations.flatMap(({ tool, input, hint }) => [
    `May the agent call the tool ${tool} with ${JSON.stringify(input ?? {})}?`,
    ...(hint === undefined ? [] : [hint]),
  ]);
  return { text: lines.join("\n"), choices: [{ label: "approve" }, { label: "deny" }] };
}

export const isApproval = (reply: string): boolean => APPROVAL.test(reply.trim());

export const decisionPart = ({ id }: Confirmation, confirmed: boolean): Part => ({
  ...partOf({ $case: "data", value: { id, name: CONFIRMATION_CALL, response: { confirmed } } }),
  metadata: { adk_type: "function_response" },
});
