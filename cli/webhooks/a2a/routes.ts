/**
 * Serves the listener's paths under `/a2a/NAME`: the card, the calls and the answers' files.
 *
 * Invariant: a body is parsed only after the space has accepted its caller's secret.
 */
import { setMaxListeners } from "node:events";
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from "node:http";
import { pipeline } from "node:stream/promises";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import type { Target } from "../../core/connection/target.ts";
import type { Output } from "../../core/output/output.ts";
import type { ClientProcess } from "../process.ts";
import { cardOf, legacyCardOf } from "./card.ts";
import type { CallContext } from "./context.ts";
import { INTERRUPTED, answerCall, sendJson } from "./json-rpc.ts";
import { CallLimits } from "./limits.ts";
import { A2A_PATH, type Publication, readPublication } from "./publications.ts";
import { parseBearer, shareSessions } from "./sessions.ts";
import { ignoreNotFound } from "./task-store.ts";
import { findSnapshot } from "./tasks.ts";

export type A2aRoutes = (request: IncomingMessage, body: Buffer, response: ServerResponse) => Promise<void>;

const STATUSES = { unauthenticated: 401, "not-found": 404, "wrong-method": 405, "rate-limited": 429, failed: 503 };
type Result = keyof typeof STATUSES | "served";

const ROUTE =
  /^(?<name>[^/]+)(?:\/?|(?<legacy>\/v0\.3)?(?<card>\/\.well-known\/agent-card\.json)|\/files\/(?<task>\w+)\/(?<file>\w+))$/;

export function createA2aRoutes(
  target: Target,
  host: ClientProcess,
  out: Output,
  onOpenCalls: (count: number) => void,
): A2aRoutes {
  const calls = host.metrics.counter({
    name: `${host.metrics.prefix}a2a_calls_total`,
    help: "A2A calls by result: served, unauthenticated, not-found, wrong-method, rate-limited or failed.",
    labels: ["space", "result"],
  });
  calls.inc({ space: target.space, result: "failed" }, 0);
  const withSession = shareSessions(target, out);
  const limits = new CallLimits(onOpenCalls);
  const warn = (thrown: unknown): void => host.warn(`Cannot handle an A2A call: ${toCotalError(thrown).message}`);
  setMaxListeners(0, host.stopping);

  const route = async (request: IncomingMessage, body: Buffer, response: ServerResponse): Promise<Result> => {
    const { headers } = request;
    const path = request.url?.split("?")[0]?.slice(A2A_PATH.length) ?? "";
    const { name = "", card, legacy, task = "", file } = ROUTE.exec(path)?.groups ?? {};
    const publication = readPublication(target, name);
    if (publication === undefined) return refuse(response, "not-found", "nothing is published here");
    const allow = card === undefined && file === undefined ? "POST" : "GET";
    if (request.method !== allow) return refuse(response, "wrong-method", `use ${allow}`, { allow });
    const url = `${headers["x-forwarded-proto"] === "https" ? "https" : "http"}://${headers.host}${A2A_PATH}${name}`;
    if (card !== undefined)
      return sendCard(
        request,
        response,
        publication,
        legacy === undefined ? cardOf(publication, url) : legacyCardOf(publication, url),
      );

    const bearer = parseBearer(headers.authorization);
    if (bearer === undefined || !publication.callers.includes(dotForm(bearer))) return refuseToken(response);
    const signal = whileOpen(response, host.stopping);
    return withSession(bearer, async (session) => {
      const refusal = limits.admit(publication, dotForm(bearer));
      if (refusal !== undefined)
        return refuse(response, "rate-limited", refusal.message, { "retry-after": String(refusal.retryAfter) });
      let releaseMessage: (() => void) | undefined;
      const admitMessage = (): boolean => {
        releaseMessage = limits.admitMessage(publication, dotForm(bearer));
        return releaseMessage !== undefined;
      };
      try {
        const context = { session, publication, url, signal, admitMessage };
        if (file !== undefined) return await sendFile(context, response, task, file);
        let result: Result = "served";
        await answerCall(context, { headers, body, response }, (thrown) => {
          result = "failed";
          warn(thrown);
        });
        return result;
      } finally {
        releaseMessage?.();
        limits.release(dotForm(bearer));
      }
    });
  };

  return async (request, body, response) => {
    const result = await route(request, body, response).catch((thrown: unknown) => {
      const { code } = toCotalError(thrown);
      if (code === ErrorCode.Unauthenticated || code === ErrorCode.PermissionDenied) return refuseToken(response);
      if (code === ErrorCode.ResourceExhausted)
        return refuse(response, "rate-limited", "too many sign-ins", { "retry-after": "5" });
      warn(thrown);
      return refuse(response, "failed", INTERRUPTED, { "retry-after": "5" });
    });
    calls.inc({ space: target.space, result });
  };
}

function refuse(
  response: ServerResponse,
  result: keyof typeof STATUSES,
  message: string,
  headers?: OutgoingHttpHeaders,
): Result {
  if (response.headersSent) response.destroy();
  else sendJson(response, STATUSES[result], { result, message }, headers);
  return result;
}

const refuseToken = (response: ServerResponse): Result =>
  refuse(response, "unauthenticated", "send the bearer token OWNER.ACTOR.SECRET of a listed caller", {
    "www-authenticate": "Bearer",
  });

function whileOpen(response: ServerResponse, stopping: AbortSignal): AbortSignal {
  if (response.destroyed || stopping.aborted) return AbortSignal.abort();
  const closed = new AbortController();
  const abort = (): void => {
    stopping.removeEventListener("abort", abort);
    closed.abort();
  };
  stopping.addEventListener("abort", abort);
  response.once("close", abort);
  return closed.signal;
}

function sendCard(
  { headers }: IncomingMessage,
  response: ServerResponse,
  publication: Publication,
  card: object,
): Result {
  const caching = {
    // The card's URL comes from the request's headers, so a shared cache must not store it.
    "cache-control": "private, max-age=60",
    etag: `"${digestHex(digestOf(JSON.stringify(card)))}"`,
    "last-modified": new Date(publication.publishedAt).toUTCString(),
  };
  if (headers["if-none-match"] === caching.etag) response.writeHead(304, caching).end();
  else sendJson(response, 200, card, caching);
  return "served";
}

/** The reply has no length, so that it is incomplete if the digest turns out to be wrong. */
async function sendFile(context: CallContext, response: ServerResponse, taskId: string, hex: string): Promise<Result> {
  const { session, signal } = context;
  const file = (await findSnapshot(context, taskId))?.progress.files?.find(({ digest }) => digestHex(digest) === hex);
  const chunks = file && session.files.download(file, { signal })[Symbol.asyncIterator]();
  const first = await chunks?.next().catch(ignoreNotFound);
  if (chunks === undefined || first === undefined)
    return refuse(response, "not-found", "you have no such file, or it is no longer stored");
  response.writeHead(200, { "content-type": "application/octet-stream", "x-content-type-options": "nosniff" });
  if (first.done !== true) response.write(first.value);
  await pipeline({ [Symbol.asyncIterator]: () => chunks }, response);
  return "served";
}
