/** Sends HTTP requests to gateways. Every request is safe to repeat, so failures are retried at the next gateway. */
import { setTimeout as sleep } from "node:timers/promises";
import { EventSourceParserStream } from "eventsource-parser/stream";
import type { z } from "zod";
import { backoffDelay } from "../../core/async/backoff.ts";
import { CotalError, ErrorCode, Outcome, badRequest } from "../../core/contract/errors.ts";
import { parseJson } from "../../core/contract/json.ts";
import { MAX_RESPONSE_WAIT_MS, OperationStatus, RefusalBody } from "../contract/http-shapes.ts";
import { type Reason, Refusal, refuse } from "../contract/refusals.ts";

const BACKOFF = { baseMs: 50, capMs: 2000, jitter: 0.5 };
/** The timeout of one attempt: the longest that a gateway may wait before it responds, plus a margin. */
const ATTEMPT_MS = MAX_RESPONSE_WAIT_MS + 7000;
const TRANSIENT: readonly Reason[] = ["unavailable", "too_many_requests", "backlog_full", "body_timeout"];

export class Transport {
  readonly #urls: readonly string[];
  readonly #retryMs: number;
  #current = 0;

  /** Retries stop once `retryMs` has passed and there have been at least as many attempts as gateways. */
  constructor(urls: readonly string[], retryMs: number) {
    if (urls.length === 0 || !urls.every((url) => /^https?:\/\//.test(url) && URL.canParse(url))) {
      throw badRequest("a gateway's address must be an http or https URL", "copy it from cotal serving list");
    }
    this.#urls = urls.map((url) => url.replace(/\/$/, ""));
    this.#retryMs = retryMs;
  }

  /** Makes a POST if there is a body, which is built for each attempt, and otherwise a GET. */
  json<T>(path: string, schema: z.ZodType<T>, body?: () => object): Promise<T> {
    return this.#request(path, body, async (response) => schema.parse(await response.json()));
  }

  /** Yields the statuses of one event stream. It ends early, without an error, if the connection is lost. */
  async *events(path: string, body: () => object): AsyncGenerator<OperationStatus> {
    const stream = await this.#request(path, body, async (response) => response.body);
    const events = stream?.pipeThrough(new TextDecoderStream()).pipeThrough(new EventSourceParserStream());
    try {
      for await (const { event, data } of events ?? []) {
        if (event === "refusal") throw refusalFrom(data);
        if (event === "status") yield OperationStatus.parse(parseJson(data));
      }
    } catch (error) {
      if (isFinal(error)) throw error;
    }
  }

  async #request<T>(
    path: string,
    body: (() => object) | undefined,
    read: (response: Response) => Promise<T>,
  ): Promise<T> {
    const deadline = performance.now() + this.#retryMs;
    for (let retries = 0; ; retries += 1) {
      const index = this.#current;
      const url = this.#urls[index] ?? "";
      const post = body && {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(body()),
      };
      try {
        const response = await fetch(url + path, {
          ...post,
          redirect: "error",
          signal: AbortSignal.timeout(ATTEMPT_MS),
        });
        if (!response.ok) throw refusalFrom(await response.text());
        return await read(response);
      } catch (error) {
        if (isFinal(error)) throw error;
        if (performance.now() >= deadline && retries + 1 >= this.#urls.length) throw gaveUp(url, error);
        this.#current = (index + 1) % this.#urls.length;
        await sleep(backoffDelay(BACKOFF, retries));
      }
    }
  }
}

const isFinal = (error: unknown): boolean => error instanceof Refusal && !TRANSIENT.includes(error.reason);

/** Parses an error response. A body that is not a refusal, such as a proxy's error page, counts as `unavailable`. */
function refusalFrom(text: string): Refusal {
  const body = RefusalBody.safeParse(parseJson(text)).data;
  return body === undefined
    ? refuse("unavailable")
    : refuse(body.reason, { rejected: body.rejected, status: body.status });
}

function gaveUp(url: string, cause: unknown): CotalError {
  const code = (cause as { cause?: NodeJS.ErrnoException }).cause?.code;
  const why = cause instanceof Refusal ? cause.message : (code ?? "no valid response");
  return new CotalError(ErrorCode.Unavailable, `the request to ${new URL(url).origin} failed: ${why}`, {
    outcome: Outcome.Unknown,
    next: "check the gateway's address with cotal serving list, then try again with the same operation ID",
    cause,
  });
}
