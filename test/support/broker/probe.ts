/**
 * Finds which publishes and subscriptions a live broker denies.
 *
 * Permission errors arrive on the same socket before the reply to a following ping. No timeout is needed: a probe
 * without an error was accepted.
 */
import { setImmediate as turn } from "node:timers/promises";
import { type Msg, type NatsConnection, PermissionViolationError, headers } from "@nats-io/transport-node";

export type Probe =
  | {
      readonly op: "pub";
      readonly subject: string;
      readonly data?: string | Uint8Array;
      readonly reply?: string;
      readonly headers?: Readonly<Record<string, string>>;
    }
  | { readonly op: "sub"; readonly subject: string; readonly queue?: string };

export type Prober = {
  readonly nc: NatsConnection;
  /** The probes that were refused, in the order given. */
  readonly refused: (probes: readonly Probe[]) => Promise<Probe[]>;
  readonly isRefused: (probe: Probe) => Promise<boolean>;
  /** Waits until the broker has answered everything sent so far. */
  readonly settle: () => Promise<void>;
};

export function createProber(nc: NatsConnection): Prober {
  const said = new Set<string>();
  const watch = async (): Promise<void> => {
    for await (const status of nc.status()) {
      if (status.type !== "error" || !(status.error instanceof PermissionViolationError)) continue;
      const { operation, subject, queue } = status.error;
      said.add(key(operation === "publish" ? "pub" : "sub", subject, queue));
      // The broker names the subject to which it has redirected a JetStream API request.
      if (operation === "publish") said.add(key("pub", subject.replace(/^cotal\.[^.]+\.jsapi\./, "$$JS.API."), queue));
    }
  };
  void watch();

  const settle = async (): Promise<void> => {
    await nc.flush();
    // Status events for earlier errors are delivered in the next event loop turns.
    await turn();
    await turn();
  };
  const refused = async (probes: readonly Probe[]): Promise<Probe[]> => {
    said.clear();
    const subscriptions = probes.map((probe) => send(nc, probe));
    await settle();
    const found = probes.filter((probe) =>
      said.has(key(probe.op, probe.subject, probe.op === "sub" ? probe.queue : undefined)),
    );
    for (const subscription of subscriptions) subscription?.unsubscribe();
    await nc.flush();
    return found;
  };
  return { nc, refused, isRefused: async (probe) => (await refused([probe])).length === 1, settle };
}

function send(nc: NatsConnection, probe: Probe) {
  if (probe.op === "sub") {
    return nc.subscribe(probe.subject, {
      callback: () => undefined,
      ...(probe.queue === undefined ? {} : { queue: probe.queue }),
    });
  }
  nc.publish(probe.subject, probe.data ?? "", publishOptions(probe));
  return undefined;
}

export function publishOptions(probe: {
  readonly reply?: string;
  readonly headers?: Readonly<Record<string, string>>;
}) {
  return {
    ...(probe.reply === undefined ? {} : { reply: probe.reply }),
    ...(probe.headers === undefined ? {} : { headers: headerBlock(probe.headers) }),
  };
}

export function headerBlock(entries: Readonly<Record<string, string>>) {
  const block = headers();
  for (const [name, value] of Object.entries(entries)) block.set(name, value);
  return block;
}

function key(op: "pub" | "sub", subject: string, queue: string | undefined): string {
  return JSON.stringify([op, subject, queue ?? null]);
}

/** The messages received by a subscription. */
export type Tap = { readonly messages: Msg[]; readonly subjects: () => string[]; readonly stop: () => void };

/** Subscribes and collects messages. Resolves once the subscription is active. */
export async function tap(nc: NatsConnection, subject: string, queue?: string): Promise<Tap> {
  const messages: Msg[] = [];
  const subscription = nc.subscribe(subject, {
    ...(queue === undefined ? {} : { queue }),
    callback: (error, message) => {
      if (error === null) messages.push(message);
    },
  });
  await nc.flush();
  return {
    messages,
    subjects: () => messages.map((message) => message.subject),
    stop: () => subscription.unsubscribe(),
  };
}
