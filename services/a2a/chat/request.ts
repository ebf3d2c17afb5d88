/** Reads the body of a call to `/v1/chat/completions`. */
import { Part } from "@a2a-js/sdk";
import { z } from "zod";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";

export type ChatFile = { readonly name: string; readonly mediaType: string; readonly base64: string };
export type ChatMessage = {
  readonly role: "system" | "user" | "assistant";
  readonly text: string;
  readonly files: ChatFile[];
};
export type ChatRequest = {
  readonly model: string;
  readonly messages: readonly ChatMessage[];
  /** The client's own name for the person. It keeps conversations apart, and proves nothing. */
  readonly user: string;
  readonly isStream: boolean;
  readonly includesUsage: boolean;
};

const ContentPart = z.discriminatedUnion("type", [
  z.object({ type: z.literal("text"), text: z.string() }),
  z.object({ type: z.literal("image_url"), image_url: z.object({ url: z.string() }) }),
  z.object({ type: z.literal("file"), file: z.object({ filename: z.string().nullish(), file_data: z.string() }) }),
]);
type ContentPart = z.infer<typeof ContentPart>;

const none = (reason: string) => z.array(z.unknown()).max(0, reason).nullish();
const OWN_TOOLS = "a team has its own tools, and cannot call a client's";

/** Fields that only tune a model, such as `temperature`, are accepted, because front ends send them by default. */
const Body = z.object({
  model: z.string(),
  messages: z
    .array(
      z.object({
        role: z.enum(["system", "developer", "user", "assistant"]),
        content: z.preprocess(
          (text) => (typeof text === "string" ? [{ type: "text", text }] : text),
          z.array(ContentPart),
        ),
        tool_calls: none(OWN_TOOLS),
      }),
    )
    .min(1),
  stream: z.boolean().nullish(),
  stream_options: z.object({ include_usage: z.boolean().nullish() }).nullish(),
  user: z.string().nullish(),
  safety_identifier: z.string().nullish(),
  tools: none(OWN_TOOLS),
  functions: none(OWN_TOOLS),
  n: z.literal(1, "a team gives one answer").nullish(),
  stop: z.union([z.literal(""), z.tuple([])], "an agent's answer cannot be stopped at a word").nullish(),
  logprobs: z.literal(false, "a team has none").nullish(),
  modalities: z.array(z.literal("text", "a team answers with text")).nullish(),
  response_format: z
    .object({ type: z.literal("text", "for a structured answer, send a request with the SDK") })
    .nullish(),
});

const DATA_URL = /^data:([^;,]*)[^,]*;base64,/;

export function parseChatRequest(bytes: Buffer): ChatRequest {
  const json = parseJson(bytes);
  if (json === undefined) throw badRequest("the body is not JSON");
  const { data: body, error } = Body.safeParse(json);
  if (body === undefined) throw badRequest(`${error.issues[0]?.path.join(".") || "body"}: ${error.issues[0]?.message}`);
  const messages = body.messages.map(({ role, content }) => messageOf(role === "developer" ? "system" : role, content));
  const last = messages.findLast(({ role }) => role !== "system");
  if (last?.role !== "user" || (last.text === "" && last.files.length === 0))
    throw badRequest("messages: the last one must be the user's, and have content");
  return {
    model: body.model,
    messages,
    user: body.safety_identifier ?? body.user ?? "",
    isStream: body.stream === true,
    includesUsage: body.stream_options?.include_usage === true,
  };
}

function messageOf(role: ChatMessage["role"], parts: readonly ContentPart[]): ChatMessage {
  const text = parts.flatMap((part) => (part.type === "text" ? part.text : [])).join("\n");
  const files = parts.flatMap((part) => {
    if (part.type === "text") return [];
    return part.type === "file" ? fileOf(part.file.file_data, part.file.filename) : fileOf(part.image_url.url);
  });
  return { role, text: text.toWellFormed(), files };
}

function fileOf(url: string, name?: string | null): ChatFile {
  const [start = "", mediaType = ""] = DATA_URL.exec(url) ?? [];
  const base64 = url.slice(start.length);
  if (!z.base64().safeParse(base64).success)
    throw badRequest("this server fetches no URLs; send each file and image as a data URL with base64");
  return { name: name || `file.${/\/(\w+)/.exec(mediaType)?.[1] ?? "bin"}`, mediaType, base64 };
}

const HISTORY = "These JSON lines are what the chat had before the message that follows them.";
/** An answer's own file, which the client sends back as a part of its text. */
const INLINE_FILE = /\(data:[^\s,)]*;base64,[\w+/=]*\)/g;

/** `history` is what the agent's conversation does not have. */
export function partsOf(history: readonly ChatMessage[], added: readonly ChatMessage[]): Part[] {
  const all = [...history, ...added];
  // Some front ends send each image as a message of its own.
  const questions = added.filter(({ role }) => role === "user");
  const lines = all
    .filter((message) => !questions.includes(message))
    .map(({ role, text, files }) => {
      const names = files.length === 0 ? undefined : files.map(({ name }) => name);
      return JSON.stringify({
        role,
        text: role === "assistant" ? text.replaceAll(INLINE_FILE, "(file)") : text,
        files: names,
      });
    });
  const texts = [lines.length === 0 ? "" : `${HISTORY}\n${lines.join("\n")}\n`, ...questions.map(({ text }) => text)];
  return [
    ...texts.filter((text) => text !== "").map((text) => Part.fromJSON({ text })),
    ...all
      .flatMap(({ files }) => files)
      .map(({ name, mediaType, base64 }) => Part.fromJSON({ filename: name, mediaType, raw: base64 })),
  ];
}
