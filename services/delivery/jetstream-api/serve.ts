/**
 * Answers the JetStream API requests of clients on standard NATS libraries, within each client's rights.
 *
 * Invariants
 * 1. This service may publish on any reply subject, so it replies only within the inbox of a request's proven sender.
 * 2. A request is parsed, and the store gets a new one. Every refusal says what to do instead.
 * 3. An actor that has used half of its tokens waits, so a client that awaits its answers never runs out. One that does
 *    run out is flooding, and is disconnected.
 * 4. Few requests are at the store at once, because its API queue is shared by all spaces.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Msg } from "@nats-io/transport-node";
import pLimit from "p-limit";
import { type OnSameSocket, pinSocket } from "../../../shared/core/broker/connection/nats-adapter/pinned-socket.ts";
import { ApiCode } from "../../../shared/core/broker/errors.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { type CotalError, ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import type { Identity } from "../../../shared/daemon/identity.ts";
import type { Disconnect } from "../../../shared/daemon/request-limits.ts";
import type { SpaceScope } from "../../../shared/daemon/scope.ts";
import {
  API_QUEUE,
  type ApiAddress,
  type ApiVerb,
  apiAddressParser,
  apiRequests,
} from "../../../shared/messaging/contract/jetstream-api.ts";
import { storedAcl } from "../mediator/read-list.ts";
import { consumerCreate, consumerDelete, consumerInfo, historyPull } from "./consumers.ts";
import { costOf, createRateLimit } from "./rate-limit.ts";
import { type ApiRequest, type Reply, askBroker, jsonReply, statusReply } from "./request.ts";
import { MAX_REQUEST_BYTES, type Sender, createSenders, currentUid, senderOf } from "./senders.ts";
import { directGet, messageGet, streamInfo } from "./streams.ts";
import { reviewWatches } from "./watch-review.ts";

const HANDLERS: Readonly<Record<ApiVerb, (request: ApiRequest) => Promise<Reply[]>>> = {
  "account-info": async (request) => jsonReply(await askBroker(request, jsApi.info)),
  "stream-info": streamInfo,
  "message-get": messageGet,
  "direct-get": directGet,
  "consumer-info": consumerInfo,
  "consumer-create": consumerCreate,
  "consumer-delete": consumerDelete,
  "history-pull": historyPull,
};

const CONCURRENCY = 16;
/** Each actor's requests run a few at a time, and the rest wait. */
const PER_ACTOR = { running: 4, waiting: 1024 };
/** An inbox prefix and literal tokens. */
const REPLY_SUBJECT = /^([\w-]{1,160})(?:\.[\w-]{1,128}){1,8}$/;

export async function serveJetStreamApi(scope: SpaceScope, identity: Identity, disconnect: Disconnect): Promise<void> {
  const { space, log } = scope;
  const connect = async (name: string, account: Identity["front"]) =>
    (await scope.connect(name, await identity.credential("jetstream-responder", account, {}))).nc;
  const [front, store] = await Promise.all([connect("api", identity.front), connect("api-store", identity.store)]);
  const context = { space, store, names: spaceNames(space), subjects: spaceSubjects(space) };
  const [addressOf, aclOf, senders] = [apiAddressParser(space), storedAcl(store, space), createSenders()];
  const rate = createRateLimit(scope, disconnect);
  const onWatch = reviewWatches(scope, context, aclOf);
  const inTurn = pLimit(CONCURRENCY);
  const queues = new Map<string, ReturnType<typeof pLimit>>();

  const handle = async (address: ApiAddress, sender: Sender, reply: string, body: Uint8Array): Promise<Reply[]> => {
    if (body.length > MAX_REQUEST_BYTES) throw exhausted(`a request may have at most ${MAX_REQUEST_BYTES} bytes`);
    const who = dotForm(sender.principal);
    const queue = queues.get(who) ?? pLimit(PER_ACTOR.running);
    queues.set(who, queue);
    if (queue.pendingCount >= PER_ACTOR.waiting) throw exhausted("too many of your requests are waiting");
    const delayMs = rate.delayMs(who);
    try {
      if (delayMs > 0) await sleep(delayMs, undefined, { ref: false });
      return await queue(inTurn, async () => {
        const caller = { ...sender, uid: sender.uid ?? (await currentUid(bucketOf(context, "acl"), sender.principal)) };
        return HANDLERS[address.verb]({
          ...address,
          ...context,
          reply,
          body,
          sender: caller,
          acl: await aclOf(caller),
        });
      });
    } finally {
      if (address.verb === "consumer-create") onWatch(address.stream);
      if (queue.activeCount + queue.pendingCount === 0) queues.delete(who);
    }
  };
  const answer = async (
    address: ApiAddress,
    sender: Sender,
    reply: string,
    body: Uint8Array,
    onSameSocket: OnSameSocket,
  ): Promise<void> => {
    if (rate.isFlooding(dotForm(sender.principal))) return;
    const started = performance.now();
    let result = "ok";
    const replies = await handle(address, sender, reply, body).catch((thrown: unknown) => {
      const error = toCotalError(thrown);
      result = error.code;
      return refusal(address.verb, error);
    });
    const wasSent = onSameSocket(() => {
      for (const { data, ...options } of replies) front.publish(reply, data, options);
    });
    if (!wasSent) result = ErrorCode.Unavailable;
    const [command, from] = [`jetstream-${address.verb}`, dotForm(sender.principal)];
    scope.onServed({ command, from, requestId: "", result, milliseconds: performance.now() - started });
  };

  const onCopy = (error: Error | null, copy: Msg): void => {
    const sender = error === null ? senderOf(copy) : undefined;
    if (sender === undefined) return;
    if (rate.charge(sender.principal, costOf(addressOf(copy.subject), copy.data))) senders.record(copy, sender);
  };
  const onRequest = (error: Error | null, request: Msg): void => {
    if (error !== null) return;
    const { reply = "" } = request;
    const [address, inbox] = [addressOf(request.subject), REPLY_SUBJECT.exec(reply)?.[1]];
    if (address === undefined || inbox === undefined) return;
    // A copy, because the message's bytes are a view of a whole socket read.
    const body = Uint8Array.from(request.data.subarray(0, MAX_REQUEST_BYTES + 1));
    const onSameSocket = pinSocket(front);
    senders.identify(request, inbox, (sender) => {
      answer(address, sender, reply, body, onSameSocket).catch((err: unknown) =>
        log.debug("Cannot send a reply", { err }),
      );
    });
  };
  // Every process receives every copy, because it cannot know which of them gets the request.
  const copies = store.subscribe(apiRequests(space), { callback: onCopy });
  await store.flush();
  const requests = front.subscribe(apiRequests(space), { queue: API_QUEUE, callback: onRequest });
  await front.flush();
  scope.onStop(() => [requests, copies].forEach((subscription) => subscription.unsubscribe()));
}

const exhausted = (message: string): CotalError => notExecuted(ErrorCode.ResourceExhausted, message, "send less");

const STATUS: Partial<Record<ErrorCode, number>> = {
  [ErrorCode.BadRequest]: 400,
  [ErrorCode.PermissionDenied]: 403,
  [ErrorCode.ResourceExhausted]: 429,
};

function refusal(verb: ApiVerb, { code, message, next }: CotalError): Reply[] {
  const description = keepStart(next === undefined ? message : `${message}; ${next}`, 1000);
  const status = STATUS[code] ?? 500;
  // Libraries silently repeat a pull after most other statuses.
  if (verb === "history-pull") return [statusReply(400, description)];
  if (verb === "direct-get") return [statusReply(status, description)];
  const number = status === 500 ? ApiCode.TemporarilyUnavailable : ApiCode.BadRequest;
  return jsonReply({ error: { code: status, err_code: number, description } });
}
