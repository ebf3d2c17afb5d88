/** Recognises a model's thoughts and its tool calls and results, which frameworks mark in metadata. */
import type { Message, Part } from "@a2a-js/sdk";

const ADK_TOOL_TYPES = new Set<unknown>([
  "function_call",
  "function_response",
  "tool_call",
  "tool_response",
  "executable_code",
  "code_execution_result",
]);

export const isToolTraffic = ({ metadata }: Part): boolean => ADK_TOOL_TYPES.has(metadata?.["adk_type"]);

const isThought = ({ metadata }: Part): boolean =>
  metadata?.["adk_thought"] === true || metadata?.["thought"] === true || metadata?.["type"] === "thinking";

/** The parts that the sender may see. */
export const publicParts = (parts: readonly Part[]): Part[] =>
  parts.filter((part) => !isThought(part) && !isToolTraffic(part));

export const publicPartsOf = (message: Message | undefined): Part[] =>
  message === undefined || message.metadata?.["agno_content_category"] === "reasoning"
    ? []
    : publicParts(message.parts);
