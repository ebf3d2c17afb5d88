/**
 * Requests to the REST API of GitHub or Gitea.
 *
 * Invariants
 * 1. The credential goes only to the API's own origin, whatever a redirect or a `Link` header names.
 * 2. Requests are sent one at a time, and none while a rate limit lasts. GitHub bans clients that do otherwise.
 * 3. A `POST` that may have taken effect is not repeated here. Its caller must first look for the result.
 */
import { LRUCache } from "lru-cache";
import pLimit from "p-limit";
import { z } from "zod";
import { pause } from "../../shared/core/async/wait.ts";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { keepStart } from "../../shared/core/contract/shorten.ts";
import { fetchBounded } from "../../shared/core/fetch.ts";

const TIMEOUT_MS = 30_000;
const MAX_BYTES = 32 * 1024 * 1024;
const MAX_PAGES = 200;
const MAX_REDIRECTS = 5;
const MAX_LIMITED = 5;
const RETRY_DELAYS_MS = [500, 2000, 8000];

export type RequestResult = "ok" | "refused" | "rate-limited" | "unavailable";
export type ApiSettings = {
  /** The API's root, without a final slash. */
  readonly url: string;
  /** Returns the `Authorization` header. It is called for each request, so that a token can be replaced. */
  readonly authorization: () => string;
  /** The certificates to trust, instead of Node's. */
  readonly ca?: string | undefined;
  readonly onResult?: ((result: RequestResult) => void) | undefined;
  readonly clock?: { readonly now: () => number; readonly pause: typeof pause };
};
/** With `failsIfLimited`, a request does not wait for the end of a rate limit. */
export type Patience = {
  readonly signal: AbortSignal;
  readonly failsIfLimited?: boolean;
  /** Called before each attempt at a request that changes something. It throws to prevent the request. */
  readonly beforeWrite?: (() => Promise<void>) | undefined;
};
type Reply = { readonly status: number; readonly headers: Headers; readonly text: string };

const REFUSALS: Readonly<Record<number, readonly [ErrorCode, string]>> = {
  // Workflows take `unauthenticated` from `land` to mean that signing failed.
  401: [ErrorCode.PermissionDenied, "replace the forge's token, or sign in again"],
  403: [
    ErrorCode.PermissionDenied,
    "give the token and its account access to code, issues, pull requests and commit statuses",
  ],
  404: [ErrorCode.NotFound, "check the address, and that the token may see this repository"],
  429: [ErrorCode.ResourceExhausted, "try again then"],
};

/** `status` is 0 if there was no answer, and 429 for any rate limit. */
export class ForgeError extends CotalError {
  readonly status: number;

  constructor(status: number, message: string) {
    const [code, next] =
      status === 0 || status >= 500
        ? [
            ErrorCode.Unavailable,
            "check the forge; for a private certificate authority, set COTAL_MANAGER_FORGE_CA_FILE",
          ]
        : (REFUSALS[status] ?? [ErrorCode.FailedPrecondition, "fix the cause and repeat the step"]);
    super(code, message, { next });
    this.status = status;
  }
}

/** For `catch`: turns these statuses into `undefined`. */
export const unlessStatus =
  (...statuses: number[]) =>
  (thrown: unknown): undefined => {
    if (!(thrown instanceof ForgeError && statuses.includes(thrown.status))) throw thrown;
  };

/** Sends one request, and follows no redirect. */
export async function send(url: URL, init: RequestInit & { signal: AbortSignal }, ca?: string): Promise<Reply> {
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(new Error("it did not answer in time")), TIMEOUT_MS);
  try {
    const signal = AbortSignal.any([init.signal, timeout.signal]);
    const response = await fetchBounded(url, { ...init, redirect: "manual", signal, ca }, MAX_BYTES);
    return { status: response.status, headers: response.headers, text: await response.text() };
  } catch (thrown) {
    init.signal.throwIfAborted();
    const { message, cause } = thrown as Error;
    throw new ForgeError(0, `cannot reach ${url.origin}: ${(cause instanceof Error && cause.message) || message}`);
  } finally {
    clearTimeout(timer);
  }
}

const Problem = z.object({ message: z.string(), field: z.string(), code: z.string() }).partial();
const ErrorBody = z.object({ message: z.string(), errors: z.array(z.union([z.string(), Problem])).catch([]) });

const QueryErrors = z.object({ errors: z.array(z.object({ type: z.string().optional(), message: z.string() })) });
const QUERY_ERROR_STATUSES: Readonly<Record<string, number>> = { FORBIDDEN: 403, NOT_FOUND: 404, RATE_LIMITED: 429 };

function explain({ text, headers }: Reply): string {
  const { message, errors = [] } = ErrorBody.safeParse(parseJson(text)).data ?? {};
  const details = errors.map((each) =>
    typeof each === "string" ? each : (each.message ?? `${each.field} ${each.code}`),
  );
  const needs = /not accessible/.test(text) && headers.get("x-accepted-github-permissions");
  return [message, ...details, needs && `the token needs ${needs}`].filter(Boolean).join("; ");
}

export class Api {
  readonly #settings: ApiSettings;
  readonly #clock: NonNullable<ApiSettings["clock"]>;
  readonly #oneAtATime = pLimit(1);
  /** GitHub does not count a conditional request whose answer is unchanged. */
  readonly #cache = new LRUCache<string, Reply>({
    maxSize: 8_000_000,
    sizeCalculation: ({ text }) => text.length + 2000,
  });
  #limitedUntil = 0;

  constructor(settings: ApiSettings) {
    this.#settings = settings;
    this.#clock = settings.clock ?? { now: Date.now, pause };
  }

  /** Repeats `task` a few times while the forge is unavailable. */
  async retrying<T>({ signal }: Patience, task: () => Promise<T>): Promise<T> {
    for (const delayMs of RETRY_DELAYS_MS) {
      try {
        return await task();
      } catch (thrown) {
        if (!(thrown instanceof ForgeError) || thrown.code !== ErrorCode.Unavailable) throw thrown;
        await this.#clock.pause(delayMs, signal);
      }
    }
    return task();
  }

  async call<T>(patience: Patience, method: string, path: string, shape: z.ZodType<T>, body?: object): Promise<T> {
    return this.#parse(await this.#request(patience, method, path, body), path, shape);
  }

  /** Reads through GitHub's GraphQL API, which reports most failures with the status 200. */
  async query<T>(patience: Patience, query: string, variables: object, shape: z.ZodType<T>): Promise<T> {
    // GitHub Enterprise Server has it beside the REST API, at /api/graphql.
    const path = this.#settings.url.endsWith("/v3") ? "/../graphql" : "/graphql";
    const reading = { ...patience, beforeWrite: undefined };
    const reply = await this.retrying(reading, () => this.#request(reading, "POST", path, { query, variables }));
    const [error] = QueryErrors.safeParse(parseJson(reply.text)).data?.errors ?? [];
    if (error === undefined) return this.#parse(reply, path, z.object({ data: shape })).data;
    const status = QUERY_ERROR_STATUSES[error.type ?? ""] ?? 400;
    throw new ForgeError(status, `the forge refused a GraphQL query: ${keepStart(error.message, 500)}`);
  }

  async text(patience: Patience, path: string): Promise<string> {
    return (await this.#request(patience, "GET", path)).text;
  }

  async headers(patience: Patience, path: string): Promise<Headers> {
    return (await this.#request(patience, "GET", path)).headers;
  }

  /** Reads every page of a list. */
  async list<T>(patience: Patience, path: string, shape: z.ZodType<T[]>): Promise<T[]> {
    const [route = "", filter] = path.split("?");
    const first = `?${filter === undefined ? "" : `${filter}&`}per_page=100&limit=50`;
    const items: T[] = [];
    for (let page = 1, query = `${first}&page=1`; page <= MAX_PAGES; page += 1) {
      const reply = await this.#request(patience, "GET", `${route}${query}`);
      const found = this.#parse(reply, route, shape);
      items.push(...found);
      // A full page stays the same when a later page appears.
      if (found.length >= 100) this.#cache.delete(`${route}${query}`);
      // Gitea's links name its public address, and some of its lists have only a count.
      const next = /<[^>?]*(\?[^>]*)>;\s*rel="next"/.exec(reply.headers.get("link") ?? "")?.[1];
      const isComplete = found.length === 0 || items.length >= Number(reply.headers.get("x-total-count"));
      if (next === undefined && isComplete) return items;
      query = next ?? `${first}&page=${page + 1}`;
    }
    throw new ForgeError(400, `the forge's list ${route} has more than ${MAX_PAGES} pages`);
  }

  #parse<T>({ text }: Reply, path: string, shape: z.ZodType<T>): T {
    const parsed = shape.safeParse(parseJson(text));
    if (parsed.success) return parsed.data;
    throw new ForgeError(
      400,
      `unexpected answer from ${this.#settings.url}${path}: ${keepStart(z.prettifyError(parsed.error), 300)}`,
    );
  }

  #request(patience: Patience, method: string, path: string, body?: object): Promise<Reply> {
    const { signal, failsIfLimited = false } = patience;
    const attempt = async (): Promise<Reply> => {
      for (let limited = 0; ; limited += 1) {
        signal.throwIfAborted();
        const reply = await this.#oneAtATime(async () => {
          if (method !== "GET") await patience.beforeWrite?.();
          return this.#unlessLimited(signal, { method, path, body }, limited);
        });
        if (reply !== undefined) return reply;
        if (failsIfLimited || limited === MAX_LIMITED)
          throw new ForgeError(429, `the forge's rate limit lasts until ${new Date(this.#limitedUntil).toISOString()}`);
        // A timer can fire a little early.
        await this.#clock.pause(Math.max(0, this.#limitedUntil - this.#clock.now()) + 10, signal);
      }
    };
    return method === "POST" ? attempt() : this.retrying(patience, attempt);
  }

  async #unlessLimited(signal: AbortSignal, request: Request, limited: number): Promise<Reply | undefined> {
    const { onResult, authorization } = this.#settings;
    if (this.#clock.now() < this.#limitedUntil) return undefined;
    const reply = await this.#follow(signal, request).catch((thrown: unknown) => {
      if (thrown instanceof ForgeError) onResult?.("unavailable");
      throw thrown;
    });
    const { status, headers, text } = reply;
    const now = this.#clock.now();
    const afterMs = Number(headers.get("retry-after")) * 1000 || 0;
    const isUsedUp = headers.get("x-ratelimit-remaining") === "0";
    // The reset time is by the forge's clock.
    const resetMs = Number(headers.get("x-ratelimit-reset")) * 1000 - (Date.parse(headers.get("date") ?? "") || now);
    const waitMs = Math.min(86_400_000, Math.max(afterMs, isUsedUp ? Math.max(resetMs || 0, 0) + 1000 : 0));
    const isLimited = status === 429 || (status === 403 && (waitMs > 0 || /rate limit/i.test(text)));
    if (isLimited || isUsedUp) this.#limitedUntil = now + (waitMs || 60_000 * 2 ** limited);
    onResult?.(isLimited ? "rate-limited" : status < 300 ? "ok" : status < 500 ? "refused" : "unavailable");
    if (isLimited) return undefined;
    if (status < 300) return reply;
    // Gitea quotes a token that it does not know.
    const why = explain(reply)
      .replaceAll(authorization().replace(/^\w+ /, ""), "[token]")
      .replace(/ \[sha: .*/, "");
    const what = `${request.method} ${request.path.split("?")[0]}`;
    throw new ForgeError(status, `the forge answered ${what} with ${status}${why && `: ${keepStart(why, 500)}`}`);
  }

  async #follow(signal: AbortSignal, { method, path, body }: Request): Promise<Reply> {
    const { url: root, authorization, ca } = this.#settings;
    const cached = method === "GET" ? this.#cache.get(path) : undefined;
    const own = {
      authorization: authorization(),
      accept: "application/vnd.github+json, application/json",
      "content-type": "application/json",
      "user-agent": "cotal",
      "x-github-api-version": "2022-11-28",
      ...(cached && { "if-none-match": cached.headers.get("etag") ?? "" }),
    };
    const isOwn = (url: URL): boolean => url.origin === new URL(root).origin;
    for (let redirects = 0, url = new URL(`${root}${path}`); ; redirects += 1) {
      const init = { method, signal, headers: isOwn(url) ? own : {}, ...(body && { body: JSON.stringify(body) }) };
      const reply = await send(url, init, ca);
      if (reply.status === 304 && cached !== undefined) return { ...reply, status: 200, text: cached.text };
      const { status, headers } = reply;
      if (method === "GET" && status === 200 && headers.has("etag") && !headers.has("link"))
        this.#cache.set(path, reply);
      const location = status >= 300 && status < 400 ? headers.get("location") : null;
      if (location === null || redirects === MAX_REDIRECTS) return reply;
      url = new URL(location, url);
      // GitHub serves logs from another host.
      if (!isOwn(url) && !path.endsWith("/logs")) return reply;
    }
  }
}

type Request = { readonly method: string; readonly path: string; readonly body: object | undefined };
