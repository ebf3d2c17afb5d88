/**
 * Snapshots a space's streams, settings, messages and consumer positions, so that tests can detect changes. Well-formed
 * background writes by daemons (leases, group markers and the membership feed) are excluded.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { type Entry, api, dump } from "../../support/broker/raw-jetstream.ts";
import { until } from "../../support/until.ts";

export type StreamPicture = {
  readonly config: unknown;
  readonly entries: readonly Entry[];
  readonly consumers: readonly {
    readonly name: string;
    readonly config: unknown;
    readonly ackFloor: number;
    readonly delivered: number;
  }[];
};
export type Picture = ReadonlyMap<string, StreamPicture>;

type ConsumerAnswer = {
  readonly name: string;
  readonly config: unknown;
  readonly ack_floor: { readonly stream_seq: number };
  readonly delivered: { readonly consumer_seq: number };
};

/** A daemon registers itself in the background after it reports ready. Wait for that before the first snapshot. */
export function untilDaemonsRegistered(store: NatsConnection, space: string): Promise<void> {
  return until("the daemons are registered", async () => {
    const keys = (await dump(store, `KV_cotal_records_${space}`)).map(({ subject }) => subject).join("\n");
    return ["provisioner", "delivery"].every((name) => new RegExp(`svc\\.${name}\\.\\w+\\.status`).test(keys));
  });
}

export async function pictureOf(store: NatsConnection): Promise<Picture> {
  const names = (await api(store, "STREAM.NAMES"))["streams"] as string[];
  const pictures = await Promise.all(
    names.toSorted().map(async (name): Promise<[string, StreamPicture]> => {
      const info = await api(store, `STREAM.INFO.${name}`);
      const list = (await api(store, `CONSUMER.LIST.${name}`))["consumers"] as ConsumerAnswer[] | undefined;
      const consumers = (list ?? [])
        .map((one) => ({
          name: one.name,
          config: one.config,
          ackFloor: one.ack_floor.stream_seq,
          delivered: one.delivered.consumer_seq,
        }))
        .toSorted((a, b) => (a.name < b.name ? -1 : 1));
      return [
        name,
        { config: info["config"], entries: (await dump(store, name)).filter((entry) => !isRoutine(entry)), consumers },
      ];
    }),
  );
  return new Map(pictures);
}

const ROUTINES: readonly (readonly [RegExp, readonly string[]])[] = [
  [/^\$KV\.cotal_leases_[^.]+\.lease\.provisioner\.checkpoint$/, ["validAtMs"]],
  [/^\$KV\.cotal_leases_[^.]+\.lease\.delivery\.marker\./, ["row", "seq"]],
  [
    /^\$KV\.cotal_leases_[^.]+\.lease\.(?:delivery|provisioner)\./,
    ["at", "epoch", "holder", "principal", "ready", "v"],
  ],
  [/^\$KV\.cotal_membership_[^.]+\.=view$/, ["at", "by", "gap", "v"]],
  [/^\$KV\.cotal_membership_[^.]+\.[^.]+\.[^.]+$/, ["durable", "live", "observedAt", "omitted"]],
  [/^cotal\.[^.]+\.dlvpos\.\d+$/, ["acl", "by", "of", "sequence", "v"]],
];

/** An injected write has different content or carries a broker header. */
function isRoutine({ subject, data, hdrs }: Entry): boolean {
  const fields = ROUTINES.find(([at]) => at.test(subject))?.[1];
  if (fields === undefined || /Nats-(?:Stream|Subject|Sequence)/i.test(hdrs)) return false;
  // A released lease.
  if (data === "") return /KV-Operation/i.test(hdrs);
  try {
    return text(Object.keys(JSON.parse(data) as object).toSorted()) === text(fields);
  } catch {
    return false;
  }
}

export type Difference = {
  /** Messages that are new, with their stream. */
  readonly added: readonly (Entry & { readonly stream: string })[];
  /** Messages that are gone or changed. */
  readonly lost: readonly (Entry & { readonly stream: string })[];
  /** Streams, settings and consumers that differ. */
  readonly moved: readonly string[];
};

export function difference(before: Picture, after: Picture): Difference {
  const added: (Entry & { stream: string })[] = [];
  const lost: (Entry & { stream: string })[] = [];
  const moved: string[] = [];
  for (const stream of new Set([...before.keys(), ...after.keys()])) {
    const [was, is] = [before.get(stream), after.get(stream)];
    if (was === undefined || is === undefined) {
      moved.push(`stream ${stream} ${was === undefined ? "came" : "went"}`);
      continue;
    }
    const [old, now] = [
      new Map(was.entries.map((entry) => [entry.seq, entry])),
      new Map(is.entries.map((entry) => [entry.seq, entry])),
    ];
    for (const entry of is.entries) if (text(old.get(entry.seq)) !== text(entry)) added.push({ stream, ...entry });
    for (const entry of was.entries) if (text(now.get(entry.seq)) !== text(entry)) lost.push({ stream, ...entry });
    if (text(was.config) !== text(is.config)) moved.push(`settings of ${stream}`);
    const consumers = new Map(was.consumers.map((one) => [one.name, one]));
    for (const one of is.consumers) {
      if (text(consumers.get(one.name)) !== text(one)) moved.push(`consumer ${one.name} of ${stream}`);
      consumers.delete(one.name);
    }
    for (const name of consumers.keys()) moved.push(`consumer ${name} of ${stream} went`);
  }
  return { added, lost, moved };
}

const text = (value: unknown): string => JSON.stringify(value) ?? "";
