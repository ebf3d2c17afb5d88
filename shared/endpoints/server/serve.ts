/**
 * Subscribes to an endpoint's request subjects and serves its contract (§13.2, §13.3).
 *
 * Invariants
 * 1. Replayed stored messages and malformed subjects are dropped unparsed. Oversized requests are rejected unparsed,
 *    because parsing a flood of them could get this connection dropped as a slow consumer.
 * 2. The reply subject is derived from the request subject. The NATS reply-to field is ignored.
 * 3. Requests that any instance may answer are received only through the queue group named after the endpoint.
 * 4. Concurrency is limited in total, per caller and per owner; excess requests get `resource-exhausted`. `describe`
 *    has its own slots, because anyone may call it. With `heldBytes`, so are the bytes of running and waiting requests.
 * 5. `stop` accepts no new requests and waits for running ones to reply. Until then, it answers inquiries that name
 *    this instance.
 * 6. Handling a request never rejects. An unhandled rejection would stop the process and every space it serves.
 */
import type { Msg, NatsConnection } from "@nats-io/transport-node";
import { sizeOf } from "../../core/broker/connection/nats-adapter/messages.ts";
import type { ByteBudget, Hold } from "../../core/async/byte-budget.ts";
import { waitAtMost } from "../../core/async/wait.ts";
import { headerNamesOf } from "../../core/broker/headers.ts";
import { enablePooledWrites } from "../../core/broker/connection/nats-adapter/pooled-writes.ts";
import { hasProvenance } from "../../core/contract/headers.ts";
import { dotForm, type Caller } from "../../core/contract/principals.ts";
import type { Contract } from "../contract/schema/contract.ts";
import type { TrustedView } from "../contract/schema/descriptor.ts";
import {
  DESCRIBE,
  type EndpointRequestSubject,
  Route,
  endpointSubjects,
  parseRequestSubject,
} from "../contract/wire/grammar.ts";
import { laterInstanceIn } from "../contract/wire/inquiry.ts";
import { isCoreEndpoint } from "../contract/wire/names.ts";
import {
  type Admission,
  type RequestResult,
  type Responder,
  handleEndpointRequest,
  rejectOverBudget,
  rejectOverloaded,
  rejectOversizedRequest,
} from "./answer.ts";
import type { Guard, HandlerTable } from "./handlers.ts";
import type { RequestBudget, RequestCost, RequestKind } from "./request-budget.ts";
import { CallMemory, DAEMON_REPLY_LIMITS } from "./call-memory.ts";
import { encodeReply, send, sendEncoded } from "./send.ts";
import { servedCommands } from "./command-table.ts";
import { type ConcurrencySlots, createConcurrencySlots } from "./concurrency-slots.ts";
import { createReplyResender } from "./resend-replies.ts";

export { type CallContext, type Handler, type HandlerTable, type Handlers, handlersOf } from "./handlers.ts";

/** Keeps an unreachable broker from delaying a stop a second time. */
const LAST_INQUIRIES_MS = 500;

/** What happened to a request, for logs and metrics. */
export type ServedEvent = {
  readonly command: string;
  readonly from: string;
  readonly requestId: string;
  /** `ok`, an error code, or `dropped` for a message that is not a request. */
  readonly result: string;
  readonly milliseconds: number;
};

/** Limits the request rate of each caller. */
export type CallerLimits = {
  readonly budget: RequestBudget;
  readonly perSecond: number;
  /** Whose budget a request counts against, or `undefined` if it is exempt. */
  readonly callerOf: (subject: EndpointRequestSubject, payload: Uint8Array) => string | undefined;
  readonly kindOf: (command: string) => RequestKind;
};

export type ServeOptions = {
  readonly nc: NatsConnection;
  /** Selects the connection that subscribes to a command (default `nc`). One JWT fits only so many subjects. */
  readonly connectionFor?: (command: string) => NatsConnection;
  /** Returns the connection that has replaced `nc`, for replies to requests that were running when that closed. */
  readonly replacement?: () => NatsConnection;
  /** Sends a reply again if the connection was lost before the broker had read it. */
  readonly resendsReplies?: boolean;
  /** An instance that serves on one connection after another must give all of them the same memory. */
  readonly memory?: CallMemory;
  /** Subscribes only to requests for any one instance (`one`), for all of them (`all`) or for this one (`inst`). */
  readonly onlyRoute?: EndpointRequestSubject["route"];
  readonly space: string;
  readonly endpoint: string;
  readonly instanceId: string;
  readonly epoch: number;
  readonly contract: Contract;
  readonly handlers: HandlerTable;
  /** Replace some of `handlers` for requests that name this instance. */
  readonly instanceHandlers?: HandlerTable;
  /** KV revision of this instance's service record; `undefined` until it is registered. */
  readonly registrationRevision: () => number | undefined;
  /** Shows the whole contract to every caller. With neither this nor `view`, `describe` is `unavailable`. */
  readonly publicDescriptor?: boolean;
  /** Looks up which commands `describe` may list for a caller; `undefined` if the lookup fails. */
  readonly view?: (caller: Caller) => Promise<TrustedView | undefined>;
  readonly describe?: Responder["describe"];
  /** Throws if the target actor's lifecycle is no longer current. Required if a command targets another actor. */
  readonly checkTarget?: Responder["checkTarget"];
  /** A local check that runs before every handler. */
  readonly guard?: Guard;
  readonly checkHandle?: Responder["checkHandle"];
  readonly confirmRequester?: Responder["confirmRequester"];
  readonly callerErrorOf?: Responder["callerErrorOf"];
  /** Groups commands into lanes with separate concurrency limits. By default there is one lane. */
  readonly lane?: (command: string) => string;
  /** Maximum request size in bytes, including headers. By default only the broker's limit applies. */
  readonly maxRequestBytes?: (command: string) => number;
  /** Maximum concurrent requests per lane. */
  readonly concurrency: number;
  /** Maximum concurrent requests per caller and lane. */
  readonly perCaller: number;
  readonly callerLimits?: CallerLimits | undefined;
  /** Limits the bytes of the requests that run or wait. */
  readonly heldBytes?: ByteBudget;
  readonly onServed: (event: ServedEvent) => void;
  readonly now: () => number;
};

export type ServedEndpoint = {
  /** Stops accepting requests and waits for running ones. */
  readonly stop: () => Promise<void>;
};

/** Starts serving. Resolves once the broker has processed every subscription. */
export async function serveEndpoint(options: ServeOptions): Promise<ServedEndpoint> {
  const { nc, space, endpoint, instanceId, epoch, contract, now, onServed } = options;
  enablePooledWrites(nc);
  const commands = servedCommands(contract, options.handlers, options.checkTarget !== undefined);
  const responder: Responder = {
    endpoint,
    self: { instanceId, epoch },
    contract,
    commands,
    memory: options.memory ?? new CallMemory(DAEMON_REPLY_LIMITS),
    registrationRevision: options.registrationRevision,
    publicDescriptor: options.publicDescriptor ?? false,
    view: options.view ?? (() => Promise.resolve(undefined)),
    checkTarget: options.checkTarget ?? (() => Promise.resolve()),
    describe: options.describe,
    guard: options.guard,
    checkHandle: options.checkHandle,
    confirmRequester: options.confirmRequester,
    callerErrorOf: options.callerErrorOf,
  };
  const instanceResponder = withInstanceHandlers(responder, options);
  const subjects = endpointSubjects(space);
  const replyTo = subjects.replies(endpoint, responder.self);
  const { lane = () => "", maxRequestBytes = () => Infinity, callerLimits, heldBytes } = options;
  const overBudget = rejectOverBudget(callerLimits?.perSecond ?? Infinity);
  const overloaded = rejectOverloaded();
  const lanes = new Map<string, ConcurrencySlots>();
  const slotsFor = (command: string): ConcurrencySlots => {
    const name = command === DESCRIBE ? DESCRIBE : lane(command);
    const slots = lanes.get(name) ?? createConcurrencySlots(options.concurrency, options.perCaller);
    lanes.set(name, slots);
    return slots;
  };
  /** Requests that `stop` waits for, including those being rejected. */
  const running = new Set<Promise<unknown>>();
  const current = (): NatsConnection => (nc.isClosed() ? (options.replacement?.() ?? nc) : nc);
  const resendIfLost = createReplyResender(current);

  const answer = async (subject: EndpointRequestSubject, bytes: Uint8Array): Promise<RequestCost> => {
    const started = now();
    const from = dotForm(subject);
    const slots = slotsFor(subject.command);
    let acquired = false;
    const admission: Admission = { acquireSlot: () => (acquired = slots.acquire(subject)), remembered: undefined };
    const chosen = subject.route === Route.Inst ? instanceResponder : responder;
    const { requestId, result, reply } = await handleEndpointRequest(chosen, subject, bytes, admission);
    if (acquired) slots.release(subject);
    const encoded = reply && encodeReply(current(), reply);
    const sendError = encoded && sendEncoded(current(), replyTo(subject), encoded);
    if (encoded && admission.remembered) responder.memory.end(admission.remembered, reply, encoded);
    if (encoded && options.resendsReplies) resendIfLost((via) => sendEncoded(via, replyTo(subject), encoded));
    // The caller sends such a request again at once, so it would count twice, and once as an error.
    if (reply === undefined || laterInstanceIn(reply) === undefined)
      onServed({
        command: subject.command,
        from,
        requestId,
        result: sendError ?? result,
        milliseconds: now() - started,
      });
    return { replyBytes: encoded?.bytes.length ?? 0, ok: result === "ok" };
  };
  const start = (subject: EndpointRequestSubject, bytes: Uint8Array, hold: Hold | undefined): Promise<RequestCost> => {
    const work = answer(subject, bytes);
    running.add(work);
    void work.then(() => {
      running.delete(work);
      hold?.release();
    });
    return work;
  };
  const reject = (subject: EndpointRequestSubject, { requestId, result, reply }: Required<RequestResult>): void => {
    send(nc, replyTo(subject), reply);
    onServed({ command: subject.command, from: dotForm(subject), requestId, result, milliseconds: 0 });
  };
  const drop = (): void => onServed({ command: "", from: "", requestId: "", result: "dropped", milliseconds: 0 });
  const onMessage = (error: Error | null, message: Msg): void => {
    if (error !== null) return;
    const subject = parseRequestSubject(message.subject);
    if (subject === undefined) return drop();
    const maxBytes = maxRequestBytes(subject.command);
    const { data } = message;
    const bytes = sizeOf(message);
    const caller = callerLimits?.callerOf(subject, data);
    const refuse = (result: Required<RequestResult>): void =>
      caller === undefined
        ? reject(subject, result)
        : callerLimits?.budget.refuse(caller, () => reject(subject, result));
    if (bytes > maxBytes) return refuse(rejectOversizedRequest(maxBytes));
    if (isStoredCopy(message)) return drop();
    const hold = heldBytes?.hold(bytes, caller ?? dotForm(subject));
    if (heldBytes !== undefined && hold === undefined) return refuse(overloaded);
    if (caller === undefined) return void start(subject, data, hold);
    callerLimits?.budget.submit(caller, {
      command: subject.command,
      bytes,
      kind: callerLimits.kindOf(subject.command),
      run: () => start(subject, data, hold),
      refuse: () => reject(subject, overBudget),
      onDiscarded: hold?.release,
    });
  };
  const { connectionFor = () => nc } = options;
  // Journal commands arrive through `shared/actions`. A user-defined endpoint subscribes to them anyway, so that a
  // direct call gets the error `class-mismatch`.
  const called = [...commands].filter(
    ([, { compiled }]) => compiled.document.class === "ephemeral" || !isCoreEndpoint(endpoint),
  );
  const subscriptions = [...called.map(([name]) => name), DESCRIBE].flatMap((command) =>
    subjects
      .serve(endpoint, instanceId, command)
      .filter(({ route }) => route === (options.onlyRoute ?? route))
      .map(({ route, subject, queue }) => ({
        endsLast: command === DESCRIBE && route === Route.Inst,
        subscription: connectionFor(command).subscribe(subject, { callback: onMessage, ...(queue && { queue }) }),
      })),
  );
  const connections = new Set([...commands.keys(), DESCRIBE].map(connectionFor));
  await Promise.all([...connections].map((connection) => connection.flush()));
  const drain = async (group: typeof subscriptions): Promise<void> => {
    // Draining throws if the connection is closed, and then there is nothing to wait for.
    await Promise.allSettled(group.map(async ({ subscription }) => subscription.drain()));
    callerLimits?.budget.flush();
    await Promise.all(running);
  };
  return {
    stop: async () => {
      await drain(subscriptions.filter(({ endsLast }) => !endsLast));
      const last = drain(subscriptions.filter(({ endsLast }) => endsLast));
      await waitAtMost(last, LAST_INQUIRIES_MS);
    },
  };
}

function withInstanceHandlers(responder: Responder, options: ServeOptions): Responder {
  const { contract, handlers, instanceHandlers, checkTarget } = options;
  if (instanceHandlers === undefined) return responder;
  const commands = servedCommands(contract, { ...handlers, ...instanceHandlers }, checkTarget !== undefined);
  return { ...responder, commands };
}

/**
 * Whether the broker replayed this message from a stream. Unparseable headers also count, so the message is dropped.
 */
function isStoredCopy(message: Msg): boolean {
  const names = headerNamesOf(message);
  return names === undefined || hasProvenance(names);
}
