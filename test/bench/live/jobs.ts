/** Jobs of the `live` benchmark. `ours.ts` implements them with the SDK and `bare.ts` with nats.js. */

export type SideName = "ours" | "bare";

export type Setup = {
  readonly url: string;
  readonly space: string;
  /** Text of an agent's credential file: both sides connect to front with the same permissions. */
  readonly creds: string;
  /** A store account credential, for the baseline's same-account jobs. */
  readonly storeCreds: string;
  /** The channel that the receiver has joined. */
  readonly channel: string;
  /** A channel without members, for measuring storage throughput. */
  readonly quietChannel: string;
  /** The message text length. */
  readonly textBytes: number;
  /** The encoded size of an SDK message, which baseline messages match. */
  readonly wireBytes: number;
  /** The baseline's stream and subject in the store account, configured like CHAT. */
  readonly plainSubject: string;
};

export type Jobs = {
  /** Sends messages one at a time, waiting for each ack and then pausing. */
  readonly pace: (order: { readonly count: number; readonly pauseMs: number }) => Promise<void>;
  /** Receives messages and returns each latency in milliseconds. */
  readonly receive: (order: { readonly count: number }) => Promise<number[]>;
  /** Sends messages concurrently and returns the number stored per second. */
  readonly flood: (order: { readonly count: number; readonly inFlight: number }) => Promise<number>;
  /** Drains and acknowledges a DM inbox. Returns messages per second. */
  readonly drain: (order: { readonly count: number; readonly pulls: number }) => Promise<number>;
  /** Reads a channel's history. Returns messages per second. */
  readonly history: (order: { readonly channel: string; readonly count: number }) => Promise<number>;
  /** Reads the roster. Returns milliseconds. */
  readonly roster: (order: { readonly members: number }) => Promise<number>;
  readonly close: (order: object) => Promise<void>;
};

export type JobName = keyof Jobs;
export type OrderOf<Name extends JobName> = Parameters<Jobs[Name]>[0];
export type ResultOf<Name extends JobName> = Awaited<ReturnType<Jobs[Name]>>;

/** An IPC message to a peer. */
export type Told =
  | { readonly kind: "setup"; readonly side: SideName; readonly setup: Setup }
  | { readonly kind: "job"; readonly name: JobName; readonly order: unknown };

/** Prefixes the text with the send time. All processes on a machine share the monotonic clock. */
export const stamp = (): string => process.hrtime.bigint().toString().padStart(20, "0");
export const STAMP_LENGTH = 20;

/** Milliseconds since a stamp. */
export function sinceStamp(text: string): number {
  return Number(process.hrtime.bigint() - BigInt(text.slice(0, STAMP_LENGTH))) / 1e6;
}

export const perSecond = (count: number, beganAt: number): number => (count * 1000) / (performance.now() - beganAt);

export const pause = (ms: number): Promise<void> =>
  new Promise((resolve) => {
    setTimeout(resolve, ms);
  });

/** Runs `count` tasks, `inFlight` at once. */
export async function pipelined(count: number, inFlight: number, task: (n: number) => Promise<unknown>): Promise<void> {
  let started = 0;
  const worker = async (): Promise<void> => {
    while (started < count) {
      started += 1;
      await task(started);
    }
  };
  await Promise.all(Array.from({ length: Math.min(inFlight, count) }, worker));
}

/** Fails on missing messages, which would invalidate the measurement. */
export function complete(what: string, got: number, wanted: number): void {
  if (got !== wanted) throw new Error(`${what}: ${got} came, and ${wanted} were there`);
}
