/**
 * Generates background durable traffic through the SDK, and compares acknowledged, stored and received messages by id.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { NatsConnection } from "@nats-io/transport-node";
import type { Session } from "../../../shared/sdk/index.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { storedMessages } from "../../../shared/backup/messages.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { until } from "../until.ts";
import type { Clients } from "../spaces/clients.ts";

export const CHANNEL = "traffic";

export type Traffic = {
  /** Sends that the broker has acknowledged so far. */
  readonly acknowledged: () => number;
  /** The error codes of the sends that have failed so far. */
  readonly failed: () => readonly string[];
  /** Waits for the given number of further acknowledgements. */
  readonly waitForAcks: (count: number) => Promise<void>;
  /** Stops sending and waits until every stored or acknowledged message has been received. */
  readonly settle: (stored: () => Promise<readonly string[]>) => Promise<TrafficCounts>;
};

export type TrafficCounts = {
  /** Ids of sends that were acknowledged. */
  readonly sent: readonly string[];
  /** Received ids, in order. */
  readonly shown: readonly string[];
  /** Stored ids, in order. */
  readonly stored: readonly string[];
  /** Error codes of unacknowledged sends, which may still have been stored. */
  readonly failed: readonly string[];
};

/** A generous timeout for slow machines and leader elections. */
const PATIENCE_MS = 180_000;
/** The pause after a failed send. */
const AGAIN_MS = 50;

/** `pauseMs` is the delay between sends, for long runs. */
export async function startTraffic(senders: readonly Session[], member: Session, pauseMs = 0): Promise<Traffic> {
  const sent = new Set<string>();
  const shown: string[] = [];
  const failed: string[] = [];
  let lastFailure = "no failed send";
  let running = true;
  await until("joined durable", async () => (await member.join(CHANNEL)).state === "joined durable", PATIENCE_MS);
  const handling = member.onItem((item) => {
    if (item.kind === "chat") shown.push(item.id);
  });
  const send = async (session: Session, who: number): Promise<void> => {
    for (let n = 0; running; n += 1) {
      try {
        const { id } = await session.send(CHANNEL, `${who} ${n}`);
        sent.add(id);
        if (pauseMs > 0) await sleep(pauseMs);
      } catch (thrown) {
        const { code, message } = toCotalError(thrown);
        failed.push(code);
        lastFailure = message;
        await sleep(AGAIN_MS);
      }
    }
  };
  const sending = senders.map(send);
  return {
    acknowledged: () => sent.size,
    failed: () => [...failed],
    waitForAcks: (count) => {
      const goal = sent.size + count;
      return until(`${count} more are acknowledged`, () => sent.size >= goal || lastFailure, PATIENCE_MS);
    },
    settle: async (read) => {
      running = false;
      await Promise.all(sending);
      const stored = await read();
      const owed = new Set([...sent, ...stored]);
      await until("all that was acknowledged is shown", () => missing(owed, new Set(shown)).length === 0, PATIENCE_MS);
      await handling.stop();
      return { sent: [...sent], shown, stored, failed };
    },
  };
}

/** Ids of the posts of the channel that are stored, in their order. */
export async function storedIds(store: NatsConnection, stream = "CHAT_main"): Promise<string[]> {
  const ids: string[] = [];
  const { firstSeq, lastSeq } = await streamState(store, stream);
  for await (const { subject, data } of storedMessages(store, stream, firstSeq, lastSeq)) {
    if (!subject.endsWith(`.${CHANNEL}`)) continue;
    ids.push((JSON.parse(new TextDecoder().decode(data)) as { id: string }).id);
  }
  return ids;
}

/** Reads the stored ids through channel history, excluding earlier posts. */
export async function readBackIds(session: Session, before: readonly string[] = []): Promise<string[]> {
  const known = new Set(before);
  return (await session.history(CHANNEL)).map(({ id }) => id).filter((id) => !known.has(id));
}

const missing = (all: ReadonlySet<string>, from: ReadonlySet<string>): string[] =>
  [...all].filter((id) => !from.has(id));

/**
 * Compares the three lists. `unfounded` means received but not stored: without a quorum a post fails but is still
 * delivered live (§4). It is empty if the broker stayed up.
 */
export function compare({ sent, shown, stored }: TrafficCounts) {
  const [acknowledged, kept, seen] = [new Set(sent), new Set(stored), new Set(shown)];
  return {
    lost: missing(acknowledged, kept),
    storedTwice: stored.length - kept.size,
    unseen: missing(kept, seen),
    shownTwice: shown.length - seen.size,
    unfounded: missing(seen, kept),
  };
}

export const NOTHING_LOST = { lost: [], storedTwice: 0, unseen: [], shownTwice: 0 };

/** Lifts the default limits of 1,000 messages per sender and member, so that all of them can be counted. */
export async function liftCountLimits({ call }: Pick<Clients, "call">): Promise<void> {
  for (const store of ["chat", "delivery"]) await call("limits-set", { store, maxPerSubject: null });
}

/** A session that may read and post everywhere. */
export const memberSession = ({ sessions }: Pick<Clients, "sessions">, actor: string): Promise<Session> =>
  sessions.minted({ actor, subscribe: [">"], publish: [">"] });
