/** Serves a publication as a model of OpenAI's Chat Completions API. */
import { randomUUID } from "node:crypto";
import type { ServerResponse } from "node:http";
import type { Part } from "@a2a-js/sdk";
import type { Publication } from "../../../shared/a2a/contract/publications.ts";
import { RelayHeader } from "../../../shared/a2a/contract/server.ts";
import { type Call, refusalOf, sendJson } from "../json-rpc/answer.ts";
import type { CallContext } from "../tasks/context.ts";
import { openRequestOf, waitForResult } from "../tasks/follow.ts";
import type { Snapshot } from "../tasks/progress.ts";
import { metadataOf, partsOf } from "../tasks/render.ts";
import { type Attempt, type ChatLinks, type Exchange, beginExchange } from "./conversation.ts";
import { type ChatError, ChatReply, sendChatError } from "./reply.ts";
import { parseChatRequest } from "./request.ts";

const INTERRUPTED: ChatError = { status: 503, code: "interrupted", message: "the call was interrupted; repeat it" };

export function sendModels(response: ServerResponse, { name, publishedAt }: Publication): void {
  const model = { id: name, object: "model", created: Math.floor(publishedAt / 1000), owned_by: "cotal" };
  sendJson(response, 200, { object: "list", data: [model] });
}

/** `onFailure` gets the errors that are not the caller's fault. */
export async function answerChatCall(
  context: CallContext,
  links: ChatLinks,
  call: Call,
  onFailure: (thrown: unknown) => void,
): Promise<void> {
  let reply: ChatReply | undefined;
  try {
    const started = await start(context, links, call);
    if (started === undefined) return;
    ({ reply } = started);
    call.body.hold.reduceTo(0);
    await answer(context, started.exchange, reply, String(call.request.headers[RelayHeader.Resumes]));
  } catch (thrown) {
    const refusal = context.signal.aborted ? undefined : refusalOf(thrown);
    if (refusal === undefined && !context.signal.aborted) onFailure(thrown);
    const error = refusal === undefined ? INTERRUPTED : { status: 400, code: "refused", message: refusal.message };
    if (reply === undefined) sendChatError(call.response, error);
    else reply.fail(error);
  }
}

async function start(
  context: CallContext,
  links: ChatLinks,
  { request, body, response }: Call,
): Promise<{ exchange: Exchange; reply: ChatReply } | undefined> {
  const chat = body.parse(parseChatRequest);
  const { name } = context.publication;
  if (chat.model !== name) {
    sendChatError(response, { status: 404, code: "model_not_found", message: `the only model is ${name}` });
    return undefined;
  }
  const exchange = await beginExchange(context, links, chat, attemptOf(request));
  return { exchange, reply: new ChatReply(response, chat, exchange.snapshot.task.id) };
}

function attemptOf({ headers }: Call["request"]): Attempt {
  const key = headers["idempotency-key"];
  const id = String(key ?? headers[RelayHeader.CallId] ?? randomUUID());
  return { id, isRetry: key === undefined && Number(headers["x-stainless-retry-count"]) > 0 };
}

async function answer(
  context: CallContext,
  { snapshot, finish }: Exchange,
  reply: ChatReply,
  position: string,
): Promise<void> {
  // A client cannot take text back, so a text that replaces its draft follows as a new paragraph.
  let draft = "";
  const show = (text: string): void => {
    reply.write(text.startsWith(draft) ? text.slice(draft.length) : `\n\n${text}`);
    draft = text;
  };
  const request = reply.isStream && !context.isResumed ? openRequestOf(context, snapshot) : undefined;
  for await (const { text } of request?.stream({ signal: context.signal }) ?? []) if (text !== "") show(text);

  const current = await waitForResult(context, snapshot);
  const { state, text, usage } = current.progress;
  if (state === "failed" || state === "cancelled")
    return reply.fail({ status: 502, code: `request_${state}`, message: text || `the request has ended as ${state}` });
  const content = await contentOf(context, current);
  if (context.isResumed) reply.resume(position, content);
  else if (content !== draft.trimEnd()) show(content);
  await finish(reply.text);
  reply.end({ usage, cotal: { ...metadataOf(current), thread: current.task.contextId } });
}

async function contentOf(context: CallContext, snapshot: Snapshot): Promise<string> {
  return (await partsOf(context, snapshot)).map(markdownOf).join("\n\n");
}

function markdownOf({ content, filename, mediaType }: Part): string {
  if (content?.$case === "text") return content.value;
  if (content?.$case === "data") return `\`\`\`json\n${JSON.stringify(content.value)}\n\`\`\``;
  const label = filename.replaceAll(/\s/g, " ").replaceAll(/[\\[\]<>`*_]/g, "\\$&");
  if (content?.$case !== "raw") return `[${label}](${String(content?.value)})`;
  // A browser would run the scripts of other types.
  const isImage = /^image\/(?:png|jpeg|gif|webp)$/.test(mediaType);
  const url = `data:${isImage ? mediaType : "application/octet-stream"};base64,${content.value.toString("base64")}`;
  return `${isImage ? "!" : ""}[${label}](${url})`;
}
