/**
 * Chat sessions (§10). A chat session is a temporary actor of a signed-in user that lasts some hours and has at most
 * that user's channel permissions. It is bound to a secret that is generated here and sent only to the auth service.
 *
 * Invariants
 * 1. The secret stays in a closure. It never appears in a property, message or error.
 * 2. An unanswered open request is retried with the same hash of the secret, which yields the same session.
 * 3. A response for a different actor or lifecycle is an error.
 */
import { hash, randomBytes } from "node:crypto";
import type { z } from "zod";
import { retry } from "../../core/async/retry.ts";
import { CotalError, Outcome } from "../../core/contract/errors.ts";
import type { RandomBytes } from "../../core/contract/principals.ts";
import { ChatOpenAnswer, type ChatOpenRequest, ChatRetireAnswer, ChatSessionPath } from "../contract/chat-sessions.ts";
import { ExchangeAnswer } from "../contract/exchange.ts";
import {
  type ExchangeAt,
  type ExchangedBearer,
  type ExchangeHttpResponse,
  foreignResponseError,
  invalidResponseError,
  post,
  exchangeResponseError,
} from "./exchange.ts";
import type { BearerCredentials } from "./identity.ts";
import { fetchIdToken } from "./user-identity.ts";

/** Options of `openChatSession`. */
export type ChatSessionOptions = Pick<ChatOpenRequest, "name" | "allowSubscribe" | "allowPublish" | "lifeSeconds"> & {
  /** The token exchange's address. A function is called before every request. */
  readonly exchange: ExchangeAt | (() => ExchangeAt);
  /** Returns an ID token from the space's identity provider. Opening a session requires a recently issued one. */
  readonly idToken: () => Promise<string>;
  readonly space: string;
  readonly signal?: AbortSignal;
  /** Replaces `crypto.randomBytes` as the source of the session's secret. */
  readonly random?: RandomBytes;
};

/** A temporary actor, from `openChatSession`. */
export type ChatSession = {
  readonly owner: string;
  readonly actor: string;
  readonly lifecycleUid: string;
  readonly name: string;
  /** Expiry time in Unix seconds. It cannot be extended. */
  readonly expiresAt: number;
  readonly allowSubscribe: readonly string[];
  readonly allowPublish: readonly string[];
  /** Pass these to `connect`. */
  readonly credentials: BearerCredentials;
  /** Retires the session. If `settled` is false, the auth service finishes the work described in `remains`. */
  readonly retire: (signal?: AbortSignal) => Promise<{ readonly settled: boolean; readonly remains?: string }>;
};

const ATTEMPTS = 3;
const WAIT_MS = 500;

/**
 * Creates a temporary actor for a signed-in user. Pass its `credentials` to `connect`.
 * @example
 * const chat = await openChatSession({ exchange, space: "main", idToken });
 * const guest = await connect({ servers, credentials: chat.credentials });
 * await guest.drain();
 * await chat.retire();
 */
export async function openChatSession(options: ChatSessionOptions): Promise<ChatSession> {
  const { space, name, allowSubscribe, allowPublish, lifeSeconds, random = randomBytes } = options;
  const holderSecret = Buffer.from(random(32)).toString("base64url");
  const holderHash = hash("sha256", holderSecret);
  const request = { space, holderHash, ...omitUndefined({ name, allowSubscribe, allowPublish, lifeSeconds }) };
  const { signal: openSignal } = options;
  const opened = await retryUnknownOutcome(
    () => callRoute(options, ChatSessionPath.Open, request, ChatOpenAnswer, openSignal),
    openSignal,
  );
  const { owner, actor, lifecycleUid } = opened.answer;
  const requireThisSession = <T extends { owner: string; actor: string; lifecycleUid: string }>(answer: T): T => {
    if (answer.owner === owner && answer.actor === actor && answer.lifecycleUid === lifecycleUid) return answer;
    throw invalidResponseError("it is for another session");
  };
  const holder = { space, holderSecret };
  return {
    owner,
    actor,
    lifecycleUid,
    name: opened.answer.name,
    expiresAt: opened.answer.expiresAt,
    allowSubscribe: opened.answer.allowSubscribe,
    allowPublish: opened.answer.allowPublish,
    credentials: {
      kind: "bearer",
      space,
      actor,
      fetch: async (signal): Promise<ExchangedBearer> => {
        const { answer, date } = await callRoute(options, ChatSessionPath.Bearer, holder, ExchangeAnswer, signal);
        return { ...requireThisSession(answer), lifeMs: answer.expiresAt * 1000 - date };
      },
    },
    retire: async (signal) => {
      const { settled, remains } = requireThisSession(
        (await callRoute(options, ChatSessionPath.Retire, holder, ChatRetireAnswer, signal)).answer,
      );
      return { settled, ...(remains === undefined ? {} : { remains }) };
    },
  };
}

function omitUndefined<T extends object>(fields: T): Partial<T> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Partial<T>;
}

/** `date` is the auth service's time when it responded (an upper bound), in epoch milliseconds. */
type RouteResult<T> = { readonly answer: T; readonly date: number };

async function callRoute<Schema extends z.ZodType>(
  { exchange, idToken }: ChatSessionOptions,
  path: ChatSessionPath,
  content: object,
  schema: Schema,
  signal: AbortSignal | undefined,
): Promise<RouteResult<z.output<Schema>>> {
  const token = await fetchIdToken({ idToken });
  const address = typeof exchange === "function" ? exchange() : exchange;
  const secrets = [token, address.capability, ...("holderSecret" in content ? [String(content.holderSecret)] : [])];
  const response = await post(address, path, { ...content, idToken: token }, secrets, signal);
  if (response.status !== 200) throw rejectionError(response, secrets);
  const parsed = schema.safeParse(response.body);
  if (!parsed.success) throw foreignResponseError(response.status);
  return { answer: parsed.data, date: response.date };
}

/** Builds the error with the outcome from the response. These routes always report one (§10). */
function rejectionError(
  { status, retryAfter, body }: ExchangeHttpResponse,
  secrets: readonly (string | undefined)[],
): CotalError {
  const error = exchangeResponseError(status, retryAfter, body, secrets);
  const reported: unknown = typeof body === "object" && body !== null ? Reflect.get(body, "outcome") : undefined;
  const outcome = Object.values(Outcome).find((value) => value === reported) ?? Outcome.Unknown;
  const { code, message, next, details } = error;
  return new CotalError(code, message, { outcome, details, ...(next === undefined ? {} : { next }) });
}

/** Retries only when the outcome is unknown. That is safe because opening is idempotent for a given hash. */
function retryUnknownOutcome<T>(run: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  const delay = (retries: number): number => WAIT_MS * (retries + 1);
  return retry(
    { retryIf: ({ outcome }) => outcome === Outcome.Unknown, attempts: ATTEMPTS, delay, signal, wrapsErrors: true },
    run,
  );
}
