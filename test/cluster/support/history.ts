/** What a fault test records, and the views of that record that the checks use. No I/O. */
import type { Fault } from "./faults.ts";
import type { HostName, MachineName, ProcessName } from "./topology.ts";

export const WORK_KINDS = [
  "post",
  "dm",
  "role",
  "action",
  "pool",
  "approval",
  "timer",
  "run",
  "slow-run",
  "serving",
  "managers",
  "sign-in",
  "new-actor",
  "revoke",
  "return",
] as const;
/** The work of the laptop, in a trial that has one. */
export const EVERYDAY_KINDS = ["echo", "tail", "mcp", "call", "service", "schedule", "agent", "task"] as const;
export type WorkKind = (typeof WORK_KINDS | typeof EVERYDAY_KINDS)[number];

export type EventBody =
  /** `recipients` are the machines whose clients must all receive a message. The work cannot succeed without `needs`. */
  | { type: "begun"; id: string; kind: WorkKind; recipients: readonly MachineName[]; needs?: MachineName | undefined }
  /** Cotal has said that the work is stored. `ref` finds it again. */
  | { type: "acknowledged"; id: string; ref: string }
  /** A handler was called. It could recognise a repeat only by the `key` and `attempt` that Cotal gave it. */
  | { type: "effect"; id: string; key: string; attempt: number; pid: number }
  | { type: "succeeded"; id: string; result: string | undefined }
  | { type: "failed"; id: string; outcome: string | undefined; message: string }
  /** What the store has for acknowledged work at the end of the test. */
  | { type: "read-back"; id: string; results: readonly string[] }
  /** `isConfirmed` means that every broker has closed the actor's connections. */
  | { type: "revoked"; actor: string; isConfirmed: boolean }
  /** An attempt to get a token, to connect with an earlier token, or to post on an earlier session. */
  | { type: "access"; actor: string; via: "exchange" | "token" | "session"; begunAt: number; isAllowed: boolean }
  /** The inbox of the actor that is about to return has fallen asleep. */
  | { type: "asleep" }
  /** The auth service has logged that it recreated lost consumers. */
  | { type: "recreated" }
  | { type: "takeover"; of: "run" | "primary" | "task" }
  /** A process ended although the test did not kill it. */
  | { type: "exited"; process: ProcessName }
  | { type: "fault"; fault: Fault }
  | { type: "healed" }
  | { type: "recovered" };

/** `at` is in epoch milliseconds. All machines share one clock. */
export type HistoryEvent = Readonly<EventBody & { at: number; machine: HostName }>;
export type History = readonly HistoryEvent[];
export type EventOf<Type extends EventBody["type"]> = Extract<HistoryEvent, { type: Type }>;

export function eventsOf<Type extends EventBody["type"]>(history: History, type: Type): EventOf<Type>[] {
  return history.filter((event): event is EventOf<Type> => event.type === type);
}

/** One piece of work, with everything that was recorded about it. */
export type Operation = EventOf<"begun"> & {
  readonly effects: EventOf<"effect">[];
  acknowledged?: EventOf<"acknowledged">;
  succeeded?: EventOf<"succeeded">;
  failed?: EventOf<"failed">;
  readBack?: EventOf<"read-back">;
};

export function operationsOf(history: History): Operation[] {
  const operations = new Map<string, Operation>();
  for (const begun of eventsOf(history, "begun")) operations.set(begun.id, { ...begun, effects: [] });
  for (const event of history) {
    const operation = "id" in event ? operations.get(event.id) : undefined;
    if (operation === undefined) continue;
    if (event.type === "effect") operation.effects.push(event);
    if (event.type === "acknowledged") operation.acknowledged = event;
    if (event.type === "succeeded") operation.succeeded = event;
    if (event.type === "failed") operation.failed = event;
    if (event.type === "read-back") operation.readBack = event;
  }
  return [...operations.values()];
}

/** A time is `Infinity` if that has not happened. */
export type FaultPeriod = EventOf<"fault"> & { readonly healedAt: number; readonly recoveredAt: number };

export function faultPeriods(history: History): FaultPeriod[] {
  const healed = eventsOf(history, "healed");
  const recovered = eventsOf(history, "recovered");
  return eventsOf(history, "fault").map((event, index) => ({
    ...event,
    healedAt: healed[index]?.at ?? Infinity,
    recoveredAt: recovered[index]?.at ?? Infinity,
  }));
}
