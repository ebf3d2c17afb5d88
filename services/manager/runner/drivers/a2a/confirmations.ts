/** Presents a tool call that a server wants confirmed to the agent's owner, or to the sender. */
import type { ToolCallUpdate } from "@agentclientprotocol/sdk";
import type { AgentQuestion } from "../../../../../shared/agents/contract/questions.ts";

/** Any other reply denies, because unclear text must never count as an approval. */
const APPROVAL = /^(?:approve|yes)[.!]?$/i;

export type Confirmation = {
  readonly id: string;
  readonly tool: string;
  readonly input: unknown;
  readonly hint: string | undefined;
};

/** What the agent's owner is asked to approve. */
export const toolCallOf = ({ id, tool, input, hint }: Confirmation): ToolCallUpdate => ({
  toolCallId: id,
  title: `Call the tool ${tool}`,
  kind: "other",
  // Lets a rule name the tool.
  _meta: { cotal: { mcp: { server: "", tool } } },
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
