/**
 * Tells gateways over core NATS when a service has committed changes to operations, so that they can answer waiting
 * requests at once. An announcement can be lost, so gateways also poll.
 */
import { z } from "zod";
import { encodeJson, parseJson } from "../../shared/core/contract/json.ts";
import { decode } from "../../shared/serving/contract/codec.ts";
import type { Key } from "../../shared/serving/rows/keys.ts";
import type { Operation } from "../../shared/serving/rows/records.ts";
import type { Stored } from "../../shared/serving/contract/views.ts";
import type { ServingStore } from "./store.ts";

/**
 * Lists the operations that a commit concerned, except those that it only admitted as pending. `service` is the
 * service's numeric ID. `record` is the encoded operation, set only if it changed. `key` and `record` are in hex.
 */
const Announcement = z.object({
  service: z.number(),
  revision: z.number(),
  operations: z.array(z.object({ key: z.string(), record: z.string().optional() })),
});
type Announcement = z.infer<typeof Announcement>;
type Entry = { readonly record: string | undefined; readonly revision: number };

export type OperationWatch = {
  /**
   * Waits for a commit about the operation, unless there was one since the last call. Returns the record if it changed,
   * and `undefined` if it did not or if the time is up.
   */
  readonly next: (timeoutMs: number) => Promise<Stored<Operation> | undefined>;
  readonly stop: () => void;
};

export type WatchOperation = (service: number, key: Key<Operation>) => OperationWatch;

/**
 * A gateway in the committing process is called directly, which saves a round trip. It then receives the same
 * announcement over NATS too, which is harmless.
 */
const localGateways = new WeakMap<ServingStore, (announcement: Announcement) => void>();

export function announceCommit(store: ServingStore, announcement: Announcement): void {
  if (announcement.operations.length === 0) return;
  localGateways.get(store)?.(announcement);
  store.nc.publish(store.subjects.commits, encodeJson(announcement));
}

/** Subscribes until the connection closes. */
export function watchCommits(store: ServingStore): WatchOperation {
  const listeners = new Map<string, Set<(entry: Entry) => void>>();
  const notify = ({ service, revision, operations }: Announcement): void => {
    for (const { key, record } of operations) {
      for (const listener of listeners.get(`${service} ${key}`) ?? []) listener({ record, revision });
    }
  };
  localGateways.set(store, notify);
  store.nc.subscribe(store.subjects.commits, {
    callback: (error, message) => {
      if (error !== null || listeners.size === 0) return;
      const { data } = Announcement.safeParse(parseJson(message.data));
      if (data !== undefined) notify(data);
    },
  });
  return (service, key) => {
    const id = `${service} ${key.hex}`;
    const { listener, next } = latestEntry(key);
    const group = listeners.get(id) ?? new Set();
    listeners.set(id, group.add(listener));
    return {
      next,
      stop: () => {
        if (group.delete(listener) && group.size === 0) listeners.delete(id);
      },
    };
  };
}

function latestEntry({ codec }: Key<Operation>) {
  let latest: Entry | undefined;
  let wake: (() => void) | undefined;
  const listener = (entry: Entry): void => {
    latest = entry;
    wake?.();
  };
  const next: OperationWatch["next"] = async (timeoutMs) => {
    if (latest === undefined) {
      let timer: NodeJS.Timeout | undefined;
      await new Promise<void>((resolve) => {
        wake = resolve;
        timer = setTimeout(resolve, timeoutMs);
      });
      clearTimeout(timer);
    }
    const entry = latest;
    latest = undefined;
    if (entry?.record === undefined) return undefined;
    return { value: decode(codec, Buffer.from(entry.record, "hex")), revision: entry.revision };
  };
  return { listener, next };
}
