/**
 * Has the broker repeat the deliveries that it loses when the store account changes.
 *
 * The change deletes the routes from the store account back to the front account, but not the pulls that wait there.
 * The broker still answers such a dead pull, and the message is then neither received nor available until its ack wait
 * ends. A consumer's counters cannot tell it from a message that a slow client is working on. So this watches each
 * delivery on both sides of its route, and NAKs those that did not cross it (`delivery-log.ts`).
 *
 * Invariants
 * 1. The front account is watched before the store, so no delivery is seen on the store's side alone by accident.
 * 2. A lost connection, a refused subscription or a silent server ends the watch, and nothing more is NAKed.
 * 3. The watch lasts until no dead pull is left, and at most as long as a pull can wait.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Msg } from "@nats-io/transport-node";
import { withTimeout } from "../../../shared/core/async/wait.ts";
import { createGather } from "../../../shared/core/broker/cluster/gather.ts";
import { listBrokerServers } from "../../../shared/core/broker/cluster/servers.ts";
import { type Connection, openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { brokersAt } from "../../../shared/core/broker/connection/addresses.ts";
import { MAX_PULL_NS } from "../../../shared/core/broker/consumers/durables.ts";
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import { ApiCode, unlessMissing } from "../../../shared/core/broker/errors.ts";
import { shortAckSubject } from "../../../shared/core/contract/ack-subject.ts";
import {
  IMPORT_REPLIES,
  inboxPrefix,
  jsAck,
  jsApi,
  nakBody,
  nextBody,
  parseAck,
} from "../../../shared/core/contract/broker-subjects.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { pulledStreams } from "../../../shared/core/contract/exports.ts";
import { isObject, parseJson } from "../../../shared/core/contract/json.ts";
import { Account } from "../../../shared/core/contract/permission-row.ts";
import { consumerOf } from "../../../shared/messaging/contract/senders.ts";
import type { SpaceTrust } from "../space-trust.ts";
import { mintOwnCredential } from "../store-connection.ts";
import { connectedInboxes } from "../system-account.ts";
import { DeliveryLog, consumerKey } from "./delivery-log.ts";

export type WatchTarget = {
  readonly server: string;
  readonly trust: SpaceTrust;
  readonly system: Connection;
  /** Prefixes of reply inboxes to watch, besides those of the connected clients. */
  readonly earlierInboxes: readonly string[];
};

export type DeliveryWatch = {
  /** Call after the account has changed. Rejects if a delivery may still be lost. */
  readonly recover: () => Promise<void>;
  readonly close: () => Promise<void>;
};

const ROUND_MS = 200;
const CONFIRM_MS = 5000;
/** The broker can take a second to expire a pull. */
const MAX_WATCH_MS = MAX_PULL_NS / 1e6 + 1000;
/** Listing consumers costs the broker time, so a large space is listed less often. */
const LIST_MS = { least: 400, perConsumer: 2 };
/** A credential names each inbox, and has a limited size. */
const INBOXES_PER_CONNECTION = 250;

/** Returns `undefined` if no client is connected. */
export async function watchDeliveries(target: WatchTarget): Promise<DeliveryWatch | undefined> {
  const watcher = new Watcher(target);
  try {
    if (await watcher.start()) return watcher;
  } catch (thrown) {
    await watcher.close();
    throw thrown;
  }
  await watcher.close();
  return undefined;
}

class Watcher implements DeliveryWatch {
  readonly #target: WatchTarget;
  readonly #streams: readonly string[];
  readonly #log = new DeliveryLog();
  readonly #connections: Connection[] = [];
  #store: Connection | undefined;
  #refusal: Error | undefined;

  constructor(target: WatchTarget) {
    this.#target = target;
    this.#streams = pulledStreams(target.trust.space);
  }

  async start(): Promise<boolean> {
    const { system, trust, earlierInboxes } = this.#target;
    if (earlierInboxes.length === 0 && (await connectedInboxes(system, trust.keys.front.publicKey)).length === 0)
      return false;
    // Pulls are watched before clients are listed, so a client that is not listed is noticed when it pulls.
    const earlyPulls: Msg[] = [];
    let onPull = (pull: Msg): void => void earlyPulls.push(pull);
    const pulls = this.#streams.flatMap((stream) => [jsApi.next(stream, "*"), jsAck.stream(stream)]);
    await this.#subscribe(Account.Front, [], pulls, (message) => {
      if (message.reply) onPull(message);
    });
    await this.#confirm();
    const inboxes = new Set([...earlierInboxes, ...(await connectedInboxes(system, trust.keys.front.publicKey))]);
    onPull = (pull) => this.#onPull(pull, inboxes);
    earlyPulls.forEach(onPull);

    for (const left = [...inboxes]; left.length > 0;) {
      const some = left.splice(0, INBOXES_PER_CONNECTION);
      const subjects = some.map((inbox) => `${inbox}.>`);
      await this.#subscribe(Account.Front, some, subjects, ({ reply = "" }) => {
        const ack = parseAck(reply);
        if (ack !== undefined) this.#log.onReceived(reply, ack, performance.now());
      });
    }
    await this.#confirm();
    this.#store = await this.#subscribe(Account.Store, [], [IMPORT_REPLIES], ({ reply = "" }) => {
      if (this.#streams.includes(parseAck(reply)?.stream ?? "")) this.#log.onSent(reply);
    });
    await this.#confirm();
    return true;
  }

  async recover(): Promise<void> {
    await this.#confirm();
    this.#log.forgetPulls();
    const deadline = performance.now() + MAX_WATCH_MS;
    let suspects: ReadonlySet<string> | undefined;
    while (performance.now() < deadline) {
      const { withDeadPulls, total } = await this.#listConsumers(suspects);
      suspects = withDeadPulls;
      if (suspects.size === 0) break;
      const nextListAt = Math.min(deadline, performance.now() + Math.max(LIST_MS.least, total * LIST_MS.perConsumer));
      while (performance.now() < nextListAt) await this.#runRound();
    }
    // The first of these rounds sees the last dead pull's delivery, and the second decides on it.
    await this.#runRound();
    await this.#runRound();
    await this.#store?.nc.flush();
    if (this.#log.undecided > 0) throw unavailable("a client connected while the accounts changed");
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#connections.map((connection) => connection.close()));
  }

  async #runRound(): Promise<void> {
    await sleep(ROUND_MS);
    await this.#confirm();
    for (const ackSubject of this.#log.endRound()) this.#store?.nc.publish(shortAckSubject(ackSubject), nakBody(0));
  }

  /** A consumer has dead pulls if more are open than are alive. It gets no new ones, so only `suspects` can have any. */
  async #listConsumers(suspects: ReadonlySet<string> | undefined) {
    const before = this.#log.livePulls(performance.now());
    const open = new Map<string, number>();
    for (const stream of this.#streams) await unlessMissing(ApiCode.StreamNotFound, this.#countPulls(stream, open));
    const after = this.#log.livePulls(performance.now());
    const hasDeadPulls = (key: string): boolean =>
      (open.get(key) ?? 0) > Math.min(before.get(key) ?? 0, after.get(key) ?? 0);
    return { withDeadPulls: new Set([...(suspects ?? open.keys())].filter(hasDeadPulls)), total: open.size };
  }

  async #countPulls(stream: string, counts: Map<string, number>): Promise<void> {
    if (this.#store === undefined) return;
    for await (const { name, openPulls } of consumersOf(this.#store.nc, stream))
      counts.set(consumerKey({ stream, consumer: name }), openPulls);
  }

  #onPull(message: Msg, inboxes: ReadonlySet<string>): void {
    const { subject, reply = "" } = message;
    const body = message.string();
    const ackAndNext = nextBody("").trim();
    if (!subject.startsWith(jsApi.prefix) && !body.startsWith(ackAndNext)) return;
    const request = parseJson(body.replace(ackAndNext, ""));
    const expiresNs = (isObject(request) && Number(request["expires"])) || 0;
    const now = performance.now();
    const pull = { isWatched: inboxes.has(reply.split(".", 1)[0] ?? ""), expiresAt: now + expiresNs / 1e6 };
    for (const stream of this.#streams) {
      const consumer = consumerOf(stream, subject);
      if (consumer !== undefined) this.#log.onPull({ ...pull, stream, consumer }, now);
    }
  }

  /** Opens a connection that never reconnects, because it would miss messages. */
  async #subscribe(
    account: typeof Account.Front | typeof Account.Store,
    inboxes: readonly string[],
    subjects: readonly string[],
    onMessage: (message: Msg) => void,
  ): Promise<Connection> {
    const { server, trust } = this.#target;
    const { view, jwt, sign } = await mintOwnCredential(trust, "delivery-watcher", account, inboxes);
    const connection = await openConnection({
      ...brokersAt(server),
      authenticator: { jwt: () => jwt, sign },
      inboxPrefix: inboxPrefix(view.uid, view.inboxNonce),
      name: "cotal trust",
      reconnect: { kind: "single", attempts: 1 },
    });
    this.#connections.push(connection);
    const callback = (error: Error | null, message: Msg): void => {
      if (error === null) onMessage(message);
      else this.#refusal ??= error;
    };
    for (const subject of subjects) connection.nc.subscribe(subject, { callback });
    return connection;
  }

  /** Resolves once every server has our subscriptions, and we have what every server sent before the call. */
  async #confirm(): Promise<void> {
    const flush = (): Promise<unknown> =>
      withTimeout(Promise.all(this.#connections.map(({ nc }) => nc.flush())), CONFIRM_MS, () =>
        unavailable("the broker is too slow"),
      );
    await flush();
    const [front] = this.#connections;
    const { gap } = await listBrokerServers(createGather(front ?? this.#target.system));
    if (gap !== undefined) throw unavailable(gap);
    await flush();
    if (this.#refusal !== undefined) throw unavailable(this.#refusal.message);
  }
}

const unavailable = (why: string): CotalError => new CotalError(ErrorCode.Unavailable, why);
