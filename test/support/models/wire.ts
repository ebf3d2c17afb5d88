/**
 * What the stand-in reads and writes for each provider, in the types of that provider's official client.
 * `test/agents/model/official-clients.slow.test.ts` compiles this file, and has those clients read its streams.
 */
import type Anthropic from "@anthropic-ai/sdk";
import type { Content, FinishReason, GenerateContentResponse, Part, Tool } from "@google/genai";
import type OpenAI from "openai";

export type Provider = "openai" | "anthropic" | "google";

export type Prompt = {
  readonly system: string;
  /** `files` are media types, and `calls` are names of tools. */
  readonly messages: { role: "user" | "assistant" | "tool"; text: string; files?: string[]; calls?: string[] }[];
  readonly tools: string[];
};

export type Reply = {
  readonly text?: string;
  readonly reasoning?: string;
  /** Further fields of a first delta, which OpenAI-compatible servers add. */
  readonly extra?: object;
  /** Text in place of the arguments is sent as it is. */
  readonly calls?: readonly (readonly [tool: string, args?: object | string])[];
  readonly stop?: "length" | "refusal";
  readonly tokens?: { readonly input: number; readonly output: number; readonly cached?: number };
};

type Failure = {
  readonly status: number;
  readonly message: string;
  readonly type?: string;
  readonly details?: object[];
};

type Wire<Request, Event> = {
  readonly model: string;
  readonly path: RegExp;
  readonly read: (body: Request) => Prompt;
  readonly events: (reply: Reply) => { readonly start: Event[]; readonly end: Event[] };
  readonly error: (failure: Failure) => object;
};

export const SIGNATURE = "c2lnbmVk";

let lastId = 0;
const halves = (text: string): string[] =>
  text === "" ? [] : [text.slice(0, text.length >> 1), text.slice(text.length >> 1)];
const argumentsText = (args: object | string = {}): string => (typeof args === "string" ? args : JSON.stringify(args));

const message = (
  role: Prompt["messages"][number]["role"],
  text: string,
  files: string[] = [],
  calls: string[] = [],
) => ({
  role,
  text,
  ...(files.length > 0 && { files }),
  ...(calls.length > 0 && { calls }),
});

type Chunk = OpenAI.ChatCompletionChunk;
type Choice = OpenAI.ChatCompletionChunk.Choice;

const chunk = (delta: Choice["delta"], finish: Choice["finish_reason"] = null): Chunk => ({
  id: "chatcmpl-1",
  object: "chat.completion.chunk",
  created: 1,
  model: "gpt-test",
  choices: [{ index: 0, delta, finish_reason: finish }],
});

const openai: Wire<OpenAI.ChatCompletionCreateParamsStreaming, Chunk> = {
  model: "gpt-test",
  path: /^\/v1\/chat\/completions$/,
  read: ({ messages, tools = [] }) => ({
    system: messages
      .flatMap(({ role, content }) => (role === "system" && typeof content === "string" ? content : []))
      .join(""),
    tools: tools.flatMap((tool) => (tool.type === "function" ? tool.function.name : [])),
    messages: messages.flatMap((each) => {
      if (each.role !== "user" && each.role !== "assistant" && each.role !== "tool") return [];
      const parts =
        typeof each.content === "string" ? [{ type: "text", text: each.content } as const] : (each.content ?? []);
      const urls = parts.flatMap((part) =>
        part.type === "image_url" ? part.image_url.url : part.type === "file" ? (part.file.file_data ?? "") : [],
      );
      const calls = each.role === "assistant" ? (each.tool_calls ?? []) : [];
      return message(
        each.role,
        parts.map((part) => (part.type === "text" ? part.text : "")).join(""),
        urls.map((url) => url.slice("data:".length, url.indexOf(";"))),
        calls.flatMap((call) => (call.type === "function" ? call.function.name : [])),
      );
    }),
  }),
  events: ({ text = "", calls = [], stop, tokens, extra }) => ({
    start: [
      chunk({ role: "assistant", ...extra }),
      ...halves(text).map((piece) => chunk(stop === "refusal" ? { refusal: piece } : { content: piece })),
      ...calls.flatMap(([name, args], index) => [
        chunk({
          tool_calls: [{ index, id: `call_${(lastId += 1)}`, type: "function", function: { name, arguments: "" } }],
        }),
        ...halves(argumentsText(args)).map((piece) =>
          chunk({ tool_calls: [{ index, function: { arguments: piece } }] }),
        ),
      ]),
    ],
    end: [
      chunk({}, stop === "length" ? "length" : calls.length > 0 ? "tool_calls" : "stop"),
      {
        ...chunk({}),
        choices: [],
        usage:
          tokens === undefined
            ? null
            : {
                prompt_tokens: tokens.input,
                completion_tokens: tokens.output,
                total_tokens: tokens.input + tokens.output,
                prompt_tokens_details: { cached_tokens: tokens.cached ?? 0 },
              },
      },
    ],
  }),
  error: ({ message: text, type = "invalid_request_error" }) => ({
    error: { message: text, type, param: null, code: type } satisfies OpenAI.ErrorObject,
  }),
};

type Block = readonly [
  start: Anthropic.RawContentBlockStartEvent["content_block"],
  ...Anthropic.RawContentBlockDelta[],
];

function anthropicBlocks({ text = "", reasoning, calls = [] }: Reply): Block[] {
  const blocks: Block[] = [];
  if (reasoning !== undefined) {
    const start = { type: "thinking", thinking: "", signature: "" } as const;
    blocks.push([
      start,
      { type: "thinking_delta", thinking: reasoning },
      { type: "signature_delta", signature: SIGNATURE },
    ]);
  }
  if (text !== "")
    blocks.push([
      { type: "text", text: "", citations: null },
      ...halves(text).map((piece) => ({ type: "text_delta", text: piece }) as const),
    ]);
  for (const [name, args] of calls) {
    const deltas = halves(argumentsText(args)).map(
      (piece) => ({ type: "input_json_delta", partial_json: piece }) as const,
    );
    blocks.push([
      { type: "tool_use", id: `toolu_${(lastId += 1)}`, name, input: {}, caller: { type: "direct" } },
      ...deltas,
    ]);
  }
  return blocks;
}

const anthropic: Wire<Anthropic.MessageCreateParamsStreaming, Anthropic.RawMessageStreamEvent> = {
  model: "claude-sonnet-4-5",
  path: /^\/v1\/messages$/,
  read: ({ system = "", messages, tools = [] }) => ({
    system: typeof system === "string" ? system : system.map(({ text }) => text).join(""),
    tools: tools.flatMap((tool) => ("name" in tool ? tool.name : [])),
    messages: messages.flatMap(({ role, content }) => {
      const blocks = typeof content === "string" ? [{ type: "text", text: content } as const] : content;
      const results = blocks.flatMap((block) =>
        block.type === "tool_result" ? message("tool", typeof block.content === "string" ? block.content : "") : [],
      );
      if (results.length === blocks.length) return results;
      const own = message(
        role === "assistant" ? role : "user",
        blocks.map((block) => (block.type === "text" ? block.text : "")).join(""),
        blocks.flatMap((block) =>
          (block.type === "image" || block.type === "document") && "media_type" in block.source
            ? block.source.media_type
            : [],
        ),
        blocks.flatMap((block) => (block.type === "tool_use" ? block.name : [])),
      );
      return [...results, own];
    }),
  }),
  events: (reply) => {
    const { calls = [], stop, tokens: { input = 0, output = 0, cached = 0 } = {} } = reply;
    // Its input tokens leave out the cached ones.
    const usage: Anthropic.MessageDeltaUsage & { input_tokens: number } = {
      input_tokens: input - cached,
      cache_read_input_tokens: cached,
      cache_creation_input_tokens: 0,
      output_tokens: output,
      output_tokens_details: null,
      server_tool_use: null,
    };
    const open = { container: null, stop_details: null, stop_reason: null, stop_sequence: null };
    const reason = stop === "length" ? "max_tokens" : (stop ?? (calls.length > 0 ? "tool_use" : "end_turn"));
    return {
      start: [
        {
          type: "message_start",
          message: {
            ...open,
            id: "msg_1",
            type: "message",
            role: "assistant",
            model: "claude-sonnet-4-5",
            content: [],
            diagnostics: null,
            usage: {
              ...usage,
              output_tokens: 1,
              cache_creation: null,
              inference_geo: null,
              service_tier: null,
              speed: null,
            },
          },
        },
        ...anthropicBlocks(reply).flatMap(([block, ...deltas], index): Anthropic.RawMessageStreamEvent[] => [
          { type: "content_block_start", index, content_block: block },
          ...deltas.map((delta) => ({ type: "content_block_delta", index, delta }) as const),
          { type: "content_block_stop", index },
        ]),
      ],
      end: [{ type: "message_delta", delta: { ...open, stop_reason: reason }, usage }, { type: "message_stop" }],
    };
  },
  error: ({ status, message: text }): Anthropic.ErrorResponse => {
    const types = {
      401: "authentication_error",
      429: "rate_limit_error",
      500: "api_error",
      529: "overloaded_error",
    } as const;
    return {
      type: "error",
      request_id: null,
      error: { type: types[status as 401] ?? "invalid_request_error", message: text },
    };
  },
};

export type GoogleRequest = { contents: Content[]; systemInstruction?: Content; tools?: Tool[] };
type GoogleEvent = Pick<GenerateContentResponse, "candidates" | "usageMetadata">;

const googleEvent = (...parts: Part[]): GoogleEvent => ({
  candidates: [{ index: 0, content: { role: "model", parts } }],
});

const google: Wire<GoogleRequest, GoogleEvent> = {
  model: "gemini-2.5-flash",
  path: /^\/v1\/models\/[\w.-]+:streamGenerateContent\?alt=sse$/,
  read: ({ contents, systemInstruction, tools = [] }) => ({
    system: systemInstruction?.parts?.map(({ text }) => text).join("") ?? "",
    tools: tools.flatMap(({ functionDeclarations = [] }) => functionDeclarations.map(({ name = "" }) => name)),
    messages: contents.flatMap(({ role, parts = [] }) => {
      const results = parts.flatMap(({ functionResponse: result }) =>
        result === undefined ? [] : message("tool", String(result.response?.["content"] ?? result.response?.["error"])),
      );
      if (results.length > 0) return results;
      return message(
        role === "model" ? "assistant" : "user",
        parts.map(({ text = "", thought }) => (thought === true ? "" : text)).join(""),
        parts.flatMap(({ inlineData }) => inlineData?.mimeType ?? []),
        parts.flatMap(({ functionCall }) => functionCall?.name ?? []),
      );
    }),
  }),
  events: ({ text = "", reasoning, calls = [], stop, tokens: { input = 0, output = 0, cached = 0 } = {} }) => {
    const reason: `${FinishReason}` = stop === "length" ? "MAX_TOKENS" : stop === "refusal" ? "SAFETY" : "STOP";
    const signed = reasoning !== undefined && { thoughtSignature: SIGNATURE };
    return {
      start: [
        ...(reasoning === undefined ? [] : [googleEvent({ text: reasoning, thought: true })]),
        ...halves(text).map((piece) => googleEvent({ text: piece })),
        ...calls.map(([name, args = {}]) =>
          googleEvent({ functionCall: { name, args: { ...(args as object) } }, ...signed }),
        ),
      ],
      end: [
        {
          candidates: [
            { index: 0, content: { role: "model", parts: [{ text: "" }] }, finishReason: reason as FinishReason },
          ],
          // Its candidates' tokens leave out those of its thoughts.
          usageMetadata: {
            promptTokenCount: input,
            cachedContentTokenCount: cached,
            candidatesTokenCount: output - 1,
            thoughtsTokenCount: 1,
            totalTokenCount: input + output,
          },
        },
      ],
    };
  },
  error: ({ status, message: text, type = "INVALID_ARGUMENT", details }) => ({
    error: { code: status, message: text, status: type, details },
  }),
};

// The body's type depends on the provider.
export const WIRES: Record<Provider, Wire<never, object>> = { openai, anthropic, google };
