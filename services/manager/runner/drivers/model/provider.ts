/** Calls a model through the AI SDK's provider packages, and collects its streamed reply. */
import type {
  LanguageModelV4,
  LanguageModelV4CallOptions,
  LanguageModelV4FinishReason,
  LanguageModelV4StreamPart,
  LanguageModelV4Usage,
} from "@ai-sdk/provider";
import type { ModelApi } from "../../../../../shared/agents/programs/model-api.ts";
import type { ModelStep, ToolCall } from "../../../../../shared/requests/contract/conversations.ts";
import { at } from "../../../../../shared/agents/programs/presets/preset.ts";
import { streamingFetch } from "../../streaming-fetch.ts";
import { REASONING_FIELD } from "./messages.ts";

type Text = Exclude<ModelStep["content"][number], ToolCall>;

export type Reply = Pick<ModelStep, "tokens" | "stoppedEarly"> & {
  readonly content: readonly (Text | Omit<ToolCall, "number">)[];
  /** Set if Gemini wrote a tool call that its own server could not read. */
  readonly isMalformed: boolean;
};

export type ReplyListener = { readonly onText: (text: string) => void; readonly onUpdate: () => void };

/** What compatible servers call a normal end, besides `stop`. */
const NORMAL_END = /^(?:eos|eos_token|end_turn|stop_sequence)$/;

/** Loads only that provider's package. A key is always given, so that no package takes one from this process's environment. */
export async function openLanguageModel({ provider, url, model, key }: ModelApi): Promise<LanguageModelV4> {
  const settings = { baseURL: url, apiKey: key?.value ?? "", fetch: streamingFetch };
  if (provider === "anthropic") return (await import("@ai-sdk/anthropic")).createAnthropic(settings)(model);
  if (provider === "google") return (await import("@ai-sdk/google")).createGoogleGenerativeAI(settings)(model);
  const { createOpenAICompatible } = await import("@ai-sdk/openai-compatible");
  // OpenAI's reasoning models refuse `max_tokens`, and other servers ignore its successor.
  const isOpenAi = /(?:^|\.)openai\.(?:azure\.)?com$/.test(new URL(url).hostname);
  return createOpenAICompatible({
    ...settings,
    name: "compatible",
    metadataExtractor: {
      extractMetadata: () => Promise.resolve(undefined),
      createStreamExtractor: noticeReasoningField,
    },
    includeUsage: true,
    supportsStructuredOutputs: true,
    transformRequestBody: ({ max_tokens: limit, ...body }) => ({
      ...body,
      [isOpenAi ? "max_completion_tokens" : "max_tokens"]: limit as unknown,
    }),
  })(model);
}

/** A server takes its model's reasoning back only in the field in which it has sent it. The library knows only `reasoning_content`. */
function noticeReasoningField() {
  let isNamedReasoning = false;
  return {
    processChunk: (chunk: unknown): void => {
      const delta = at(chunk, "choices", "0", "delta");
      isNamedReasoning ||= Boolean(at(delta, "reasoning")) && !at(delta, "reasoning_content");
    },
    buildMetadata: () => (isNamedReasoning ? { [REASONING_FIELD]: {} } : undefined),
  };
}

export async function streamReply(
  model: LanguageModelV4,
  options: LanguageModelV4CallOptions,
  { onText, onUpdate }: ReplyListener,
): Promise<Reply> {
  const content: Reply["content"][number][] = [];
  const open = new Map<string, Text>();
  const extend = (
    type: Text["type"],
    part: Extract<LanguageModelV4StreamPart, { type: `${Text["type"]}-${"start" | "delta" | "end"}` }>,
  ): void => {
    const key = `${type} ${part.id}`;
    const text = open.get(key) ?? { type, text: "" };
    if (!open.has(key)) content.push(text);
    open.set(key, text);
    if ("delta" in part) text.text += part.delta;
    if (part.providerMetadata !== undefined) text.providerData = part.providerMetadata;
    if (part.type.endsWith("-end")) open.delete(key);
  };

  const { stream } = await model.doStream(options);
  let end: Extract<LanguageModelV4StreamPart, { type: "finish" }> | undefined;
  for await (const part of stream) {
    onUpdate();
    if (part.type === "error") throw part.error;
    if (part.type === "finish") end = part;
    if (part.type === "text-delta") onText(part.delta);
    if (part.type === "text-start" || part.type === "text-delta" || part.type === "text-end") extend("text", part);
    if (part.type === "reasoning-start" || part.type === "reasoning-delta" || part.type === "reasoning-end")
      extend("reasoning", part);
    if (part.type === "tool-call") {
      const { toolCallId: id, toolName: tool, input, providerMetadata: providerData } = part;
      content.push({ type: "call", id, tool, arguments: input, providerData });
    }
  }
  if (end?.finishReason.raw === undefined) throw new Error("its reply ended before it was complete");

  if (end.providerMetadata?.[REASONING_FIELD] !== undefined)
    for (const part of content) if (part.type === "reasoning") part.providerData = { [REASONING_FIELD]: {} };
  const stoppedEarly = earlyStopOf(end.finishReason);
  return {
    // The arguments of a call that was cut short can be valid and still incomplete.
    content: stoppedEarly === undefined ? content : content.filter(({ type }) => type !== "call"),
    stoppedEarly,
    tokens: tokensOf(end.usage),
    isMalformed: end.finishReason.raw === "MALFORMED_FUNCTION_CALL",
  };
}

function earlyStopOf({ unified, raw = "" }: LanguageModelV4FinishReason): string | undefined {
  if (unified === "stop" || unified === "tool-calls" || NORMAL_END.test(raw)) return undefined;
  if (unified === "length") return "the model reached its token limit";
  return unified === "content-filter"
    ? "the model refused"
    : `the model stopped with the reason ${JSON.stringify(raw)}`;
}

function tokensOf({ inputTokens, outputTokens }: LanguageModelV4Usage): ModelStep["tokens"] {
  const { total: input, cacheRead: cached = 0 } = inputTokens;
  // Some servers send zeros when they do not count.
  if (input === undefined || input === 0) return undefined;
  return { input, output: outputTokens.total ?? 0, ...(cached > 0 && { cached }) };
}
