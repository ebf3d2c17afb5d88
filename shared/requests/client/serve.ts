/**
 * Implements `session.onRequest`.
 *
 * Invariant: a request is acknowledged only after its reply is stored, or after it has ended without one.
 */
import type { FirstBegins } from "./first-begins.ts";
import { retry } from "../../core/async/retry.ts";
import { badRequest, isUnreachable } from "../../core/contract/errors.ts";
import { isObject } from "../../core/contract/json.ts";
import { keepStart } from "../../core/contract/shorten.ts";
import type { ActiveRequest, ActiveRequestHandler, Session } from "../../sdk/session/types.ts";
import { AUTOMATIC_PART, type Part, text } from "../../messaging/contract/parts.ts";
import { dataIn, filesIn } from "../contract/status.ts";
import { REPLY_PART, type ReplyPart, requestIdOf } from "../contract/requests.ts";
import { ROLE_OFFERS, senderFilter } from "../../messaging/contract/accept-from.ts";
import type { Handler, Handling } from "../../messaging/client/inbox/inbox.ts";
import type { InboxItem } from "../../messaging/client/inbox/item.ts";
import { type CountWaiting, askFor } from "./ask-for.ts";
import { uploadAll } from "./files.ts";
import { handBack } from "./hand-back.ts";
import type { RequestAnswer, ServeOptions } from "./types.ts";
import { type OwnWork, termsOf } from "./work.ts";
import { traceOf } from "../../endpoints/contract/wire/envelope.ts";

type Server = {
  readonly session: Session;
  /** `session.onItem` without its warning about order, which `onRequest` has never promised. */
  readonly onItem: Session["onItem"];
  readonly closing: AbortSignal;
  readonly acceptFrom: readonly string[];
  readonly begin: (item: InboxItem) => Promise<OwnWork>;
  readonly firstBegins: FirstBegins;
  /** Returns a promise once the session is being drained. It resolves when no further role request can arrive. */
  readonly leavingRole: () => Promise<void> | undefined;
};

const MAX_ERROR_LENGTH = 2000;
const RETRY_MS = 1000;

export function serveRequests(server: Server, handler: ActiveRequestHandler, options: ServeOptions = {}): Handling {
  const { session } = server;
  const { concurrency = 1, otherwise } = options;
  const accepts = senderFilter(session.me.principal.owner, server.acceptFrom);
  let waitingHandlers = 0;
  const countWaiting = (change: number): void => {
    waitingHandlers += change;
    handling.setConcurrency?.(concurrency + waitingHandlers);
  };
  const receive: Handler = async (item) => {
    if (!expectsAnswer(item)) return otherwise?.(item);
    const leaving = server.leavingRole();
    if (leaving !== undefined) {
      await leaving;
      if (item.kind === "ask") return item.nak(0);
      if ((await handBack(session.call, item)) === "released") return;
    }
    if (accepts(item.from.id)) return answer(server, item, handler, countWaiting);
    if (item.kind === "ask" && item.deliveries < ROLE_OFFERS) return item.nak(0);
    await reply(server, item, { state: "failed", text: `you are not in the acceptFrom list of ${session.me.name}` });
  };
  const handling = server.onItem(receive, { concurrency, durable: otherwise !== undefined });
  let isReading = true;
  // The inbox claims a request only when a handler is free for it.
  server.firstBegins.setReader(({ from }) =>
    isReading && accepts(from.id) && server.leavingRole() === undefined ? {} : undefined,
  );
  const stop = (): Promise<void> => {
    isReading = false;
    return handling.stop();
  };
  return { ...handling, stop };
}

function expectsAnswer(item: InboxItem): boolean {
  if (item.kind !== "dm") return item.kind === "ask";
  const isAutomatic = item.parts.some(({ kind }) => kind === AUTOMATIC_PART);
  return item.replyTo === undefined && item.notice === undefined && !isAutomatic;
}

async function answer(
  server: Server,
  item: InboxItem,
  handler: ActiveRequestHandler,
  countWaiting: CountWaiting,
): Promise<void> {
  const { end, isNewConversation: _isNew, ...work } = await server.begin(item);
  const terms = termsOf(item);
  const inherited = { ...traceOf(terms), madeFor: work.madeFor };
  const request: ActiveRequest = {
    ...work,
    id: requestIdOf(item.id) ?? item.id,
    from: item.from,
    text: item.text,
    parts: item.parts,
    thread: item.contextId,
    conversation: `${item.from.id} ${terms?.conversation ?? item.contextId ?? ""}`,
    isFollowUp: terms?.isFollowUp === true,
    value: dataIn(item.parts),
    files: filesIn(item.parts),
    schema: terms?.schema,
    jsonSchema: terms?.jsonSchema,
    traceparent: terms?.traceparent,
    tracestate: terms?.tracestate,
    call: (endpoint, command, args, options) =>
      server.session.endpoints.call(endpoint, command, args, { ...inherited, signal: work.signal, ...options }),
    submit: (endpoint, command, args, options) =>
      server.session.submit(endpoint, command, args, { ...inherited, ...options }),
    ask: askFor(server.session, item, (change) => {
      // A peer's answer counts as progress.
      work.write("");
      countWaiting(change);
    }),
  };
  let replySeq: number | undefined;
  try {
    if (work.signal.aborted) return;
    const result = await runHandler(handler, request).catch(failureOf);
    if (!work.signal.aborted) replySeq = await reply(server, item, result);
  } catch (error) {
    // After a temporary failure, the request is delivered again.
    if (isUnreachable(error)) throw error;
    await reply(server, item, { state: "failed", text: `the answer could not be sent: ${failureOf(error).text}` });
  } finally {
    end(replySeq);
  }
}

async function runHandler(handler: ActiveRequestHandler, request: ActiveRequest): Promise<RequestAnswer> {
  const result = await handler(request);
  if (typeof result === "string") return { text: result };
  const hasContent = isObject(result) && (result.text ?? result.value ?? result.files) !== undefined;
  if (!hasContent) throw badRequest("the agent's handler returned neither text, a value nor files");
  return result;
}

const failureOf = (thrown: unknown): RequestAnswer => ({
  state: "failed",
  text: keepStart(thrown instanceof Error ? thrown.message : String(thrown), MAX_ERROR_LENGTH, "…"),
});

/** Returns the reply's stream sequence. */
async function reply({ session, closing }: Server, item: InboxItem, result: RequestAnswer): Promise<number> {
  const { state = "answered", value, files = [], conversationLost, conversationShortened, usage } = result;
  const ending: ReplyPart = {
    kind: REPLY_PART,
    state,
    ...(conversationLost !== undefined && { conversationLost }),
    ...(conversationShortened === true && { conversationShortened }),
    ...(usage !== undefined && { usage }),
  };
  const parts: Part[] = [
    ...(result.text === undefined ? [] : [text(result.text)]),
    ...(value === undefined ? [] : [{ kind: "data", data: value } as const]),
    ...(await uploadAll(session, files, { agent: item.from.id })),
    ending,
  ];
  const options = { replyTo: item.id, ...(item.contextId !== undefined && { contextId: item.contextId }) };
  // Waiting for the broker is cheaper than doing the work again.
  const { seq } = await retry({ retryIf: isUnreachable, delay: RETRY_MS, signal: closing }, () =>
    session.dm(item.from.id, parts, options),
  );
  return seq;
}
