/** Checks what members received against CHAT posts, DLV copies, membership rows and observed acks (§4, §7, §8). */
import type { NatsConnection } from "@nats-io/transport-node";
import { AckBody, jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { dlvDurable } from "../../../shared/core/contract/names.ts";
import type { ShownMessage } from "./member-process.ts";
import { dump } from "../../support/broker/raw-jetstream.ts";
import { type StoredCopy, copiesOf, rowsOf } from "../../support/messaging/stored-copies.ts";
import type { Minted } from "../../support/spaces/clients.ts";

export type StoredPost = { readonly seq: number; readonly channel: string; readonly id: string };

/** An observed ack, with its durable and DLV sequence. The ack of a page also covers every earlier copy. */
export type ObservedAck = {
  readonly durable: string;
  readonly copy: number;
  readonly isPage: boolean;
  readonly at: bigint;
};

export type FaultReport = { readonly faults: readonly string[]; readonly copies: number; readonly again: number };

/** Acks of every member from now on. */
export function watchAcks(store: NatsConnection): readonly ObservedAck[] {
  const acks: ObservedAck[] = [];
  store.subscribe("$JS.ACK.DLV_main.>", {
    callback: (error, { subject, data }) => {
      if (error !== null || !isDone(new TextDecoder().decode(data))) return;
      const [, , , durable = "", , copy] = subject.split(".");
      acks.push({ durable, copy: Number(copy), isPage: false, at: process.hrtime.bigint() });
    },
  });
  // A member with a large backlog reads it in pages, and the delivery service moves its durable past each handled page.
  store.subscribe(jsApi.consumerReset("DLV_main", "*"), {
    callback: (error, request) => {
      if (error !== null) return;
      const durable = request.subject.split(".").at(-1) ?? "";
      const { seq } = request.json<{ seq: number }>();
      acks.push({ durable, copy: seq - 1, isPage: true, at: process.hrtime.bigint() });
    },
  });
  return acks;
}

/** `+NXT` acknowledges and also pulls the next message. */
const isDone = (body: string): boolean => body === "" || body === AckBody.Ack || body.startsWith("+NXT");

export async function postsOf(store: NatsConnection): Promise<StoredPost[]> {
  return (await dump(store, "CHAT_main")).map(({ seq, subject, data }) => ({
    seq,
    channel: subject.split(".").slice(5).join("."),
    id: (JSON.parse(data) as { id: string }).id,
  }));
}

/** The service removes handled copies, so a run calls `update` now and then to remember them. */
export function watchCopies(store: NatsConnection, who: Minted) {
  const seen: StoredCopy[] = [];
  const update = async (): Promise<readonly StoredCopy[]> => {
    seen.push(...(await copiesOf(store, who.view, "main", (seen.at(-1)?.seq ?? 0) + 1)));
    return seen;
  };
  return { update };
}

export type Observations = {
  readonly store: NatsConnection;
  readonly posts: readonly StoredPost[];
  readonly acks: readonly ObservedAck[];
  /** A killed broker loses acks that it has not yet persisted. */
  readonly brokerKills: readonly bigint[];
};

export async function faultsOf(
  seen: Observations,
  who: Minted,
  shown: readonly ShownMessage[],
  copies: readonly StoredCopy[],
): Promise<FaultReport> {
  const { store, posts, acks, brokerKills } = seen;
  const rows = await rowsOf(store, who.view);
  const owed = posts.filter(({ seq, channel }) =>
    rows.some((row) => row.pattern === channel && seq > row.join && (row.state !== "left" || seq <= row.leave)),
  );
  const name = who.view.principal.actor;
  const faults: string[] = [];
  const fault = (what: string, ids: Iterable<string>): void => {
    for (const id of ids) faults.push(`${name}: ${what}: ${id}`);
  };

  const written = copies.map(({ source }) => source).toSorted((a, b) => a - b);
  // A copy can have been removed before it was seen. If it was never written, its post is reported as not shown.
  const expected = owed.map(({ seq }) => seq).filter((seq, at) => written.includes(seq) || at >= owed.length - 100);
  if (written.join() !== expected.join()) fault("copies are not what is owed", [String(written.length)]);

  const byId = new Map<string, ShownMessage[]>();
  for (const one of shown) byId.set(one.id, [...(byId.get(one.id) ?? []), one]);
  const owedIds = new Set(owed.map(({ id }) => id));
  fault(
    "not shown",
    [...owedIds].filter((id) => !byId.has(id)),
  );
  const left = rows.flatMap((row) => (row.state === "left" ? [row] : []));
  fault(
    "shown after its leave",
    posts
      .filter(({ seq, channel, id }) => byId.has(id) && left.some((row) => row.pattern === channel && seq > row.leave))
      .map(({ id }) => id),
  );

  const idAt = new Map(posts.map(({ seq, id }) => [seq, id]));
  const idOf = new Map(copies.map(({ seq, source }) => [seq, idAt.get(source) ?? ""]));
  const durable = dlvDurable(who.view.principal, who.view.uid);
  const ackedAt = new Map<string, bigint>();
  for (const { copy, isPage, at } of acks.filter((one) => one.durable === durable)) {
    const covered = isPage ? [...idOf.keys()].filter((seq) => seq <= copy) : [copy];
    for (const seq of covered) {
      const id = idOf.get(seq);
      if (id === undefined || ackedAt.has(id)) continue;
      ackedAt.set(id, at);
      if (!(byId.get(id) ?? []).some((one) => one.at < at)) fault("acknowledged before it was shown", [id]);
    }
  }
  // The early-ack check is meaningful only if most acks were observed. Some are missed during broker crashes.
  if (ackedAt.size * 2 < copies.length) fault("acks that were seen, of copies", [`${ackedAt.size}/${copies.length}`]);
  let again = 0;
  for (const [id, times] of byId) {
    if (new Set(times.map((one) => one.process)).size !== times.length) fault("twice in one process", [id]);
    for (const later of times.slice(1)) {
      again += 1;
      const acked = ackedAt.get(id);
      const isForgotten = brokerKills.some((killed) => acked !== undefined && killed > acked && killed < later.at);
      if (acked !== undefined && acked < later.at && !isForgotten) fault("again after its ack", [id]);
    }
  }
  return { faults, copies: copies.length, again };
}
