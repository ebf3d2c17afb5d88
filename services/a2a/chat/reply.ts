/**
 * Writes a chat completion, as one JSON object or as a stream.
 *
 * The status waits for as long as a proxy is sure to. Until then, a failure has its own status, and the official clients
 * repeat a call whose connection breaks.
 */
import type { ServerResponse } from "node:http";
import type { RequestUsage } from "../../../shared/requests/contract/usage.ts";
import { EVENT_HEADERS, HEARTBEAT_MS, eventOf, sendJson } from "../json-rpc/answer.ts";
import type { ChatRequest } from "./request.ts";

export type ChatError = { readonly status: number; readonly code: string; readonly message: string };
/** `cotal` has what the API has no field for. */
export type Ending = { readonly usage: RequestUsage | undefined; readonly cotal: object };

const STATUS_WAIT_MS = 15_000;

export const errorBodyOf = ({ status, code, message }: ChatError): object => ({
  error: { message, type: status >= 500 ? "server_error" : "invalid_request_error", param: null, code },
});

/** Only status 503 is worth a retry. The official clients would repeat every status from 500. */
export function sendChatError(response: ServerResponse, error: ChatError): void {
  sendJson(response, error.status, errorBodyOf(error), { "x-should-retry": String(error.status === 503) });
}

export class ChatReply {
  /** The content so far. */
  text = "";
  readonly isStream: boolean;
  readonly #includesUsage: boolean;
  readonly #response: ServerResponse;
  readonly #head: object;
  #timer: NodeJS.Timeout;

  constructor(response: ServerResponse, { model, isStream, includesUsage }: ChatRequest, taskId: string) {
    this.#response = response;
    this.isStream = isStream;
    this.#includesUsage = includesUsage;
    const object = isStream ? "chat.completion.chunk" : "chat.completion";
    this.#head = { id: `chatcmpl-${taskId}`, object, created: Math.floor(Date.now() / 1000), model };
    this.#timer = setTimeout(() => this.#open(), STATUS_WAIT_MS);
  }

  write(content: string): void {
    this.text += content;
    if (!this.isStream || content === "") return;
    this.#open();
    this.#sendDelta({ content }, null);
  }

  end({ usage, cotal }: Ending): void {
    this.#open();
    clearInterval(this.#timer);
    // Agents report only a total.
    const tokens = usage?.tokens ?? 0;
    const counts = { prompt_tokens: tokens, completion_tokens: 0, total_tokens: tokens };
    const extra = { cotal: { ...cotal, usage } };
    if (!this.isStream) {
      const message = { role: "assistant", content: this.text, refusal: null };
      const choices = [{ index: 0, message, logprobs: null, finish_reason: "stop" }];
      return void this.#response.end(JSON.stringify({ ...this.#head, choices, usage: counts, ...extra }));
    }
    this.#sendDelta({}, "stop", extra);
    if (this.#includesUsage) this.#response.write(eventOf({ ...this.#head, choices: [], usage: counts }));
    this.#response.end("data: [DONE]\n\n");
  }

  fail(error: ChatError): void {
    const response = this.#response;
    clearInterval(this.#timer);
    if (!response.headersSent) sendChatError(response, error);
    else if (this.isStream) response.end(eventOf(errorBodyOf(error)));
    // A client would take a complete body with status 200 for an answer. Its retry gets the error's own status.
    else response.write(JSON.stringify(errorBodyOf(error)), () => response.destroy());
  }

  #open(): void {
    const response = this.#response;
    const { isStream } = this;
    if (response.headersSent) return;
    clearTimeout(this.#timer);
    response.writeHead(200, { ...EVENT_HEADERS, ...(!isStream && { "content-type": "application/json" }) });
    if (isStream) this.#sendDelta({ role: "assistant", content: "" }, null);
    this.#timer = setInterval(
      () => response.writableNeedDrain || response.write(isStream ? ":\n\n" : " "),
      HEARTBEAT_MS,
    );
  }

  #sendDelta(delta: object, reason: "stop" | null, extra = {}): void {
    const choices = [{ index: 0, delta, logprobs: null, finish_reason: reason }];
    this.#response.write(eventOf({ ...this.#head, choices, ...extra }));
  }
}
