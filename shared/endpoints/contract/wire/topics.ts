/**
 * Builds and parses topics, the final tokens of a subject that say what an endpoint's event or fact is about (§13.2).
 * Most concern submissions (requests stored before they run), goals (runs of a long-running command) and checkpoints
 * (durable pauses).
 *
 * Invariants
 * 1. A caller's topics include its owner, actor and UID. Subject permissions can therefore restrict reads, and ids from
 *    different callers never collide.
 * 2. The first token (`family`) determines the remaining tokens.
 * 3. A `receipt` topic includes the submission's stream sequence (`sourceSeq`). The request id alone is not unique: a
 *    caller may reuse it once the stored decision has expired.
 */
import { badRequest } from "../../../core/contract/errors.ts";
import { type Form, type TokenName, type Values, form } from "./forms.ts";

type CallerTokens = "owner" | "actor" | "uid";

/**
 * An event declared in a contract (`ev`), or the progress of a goal or checkpoint (`cp`). Informational only. `step` is
 * the kind of progress, such as `waiting`, and `token` identifies a checkpoint.
 */
export type EventTopic =
  | ({ readonly family: "ev" } & Values<"cluster" | "event">)
  | ({ readonly family: "goal" } & Values<CallerTokens | "goalId" | "step">)
  | ({ readonly family: "cp" } & Values<"token" | "step">);

/** Recorded decisions and results, published by a trusted writer. */
export type FactTopic =
  /** Whether a submission was accepted or rejected. */
  | ({ readonly family: "dec" } & Values<CallerTokens | "id">)
  /** A submission set aside as invalid (quarantined), identified by sequence instead of by a caller's id. */
  | ({ readonly family: "quar" } & Values<"sourceSeq">)
  /** `fact` is `result` for a goal's final result, or `bind` for the record of which request owns its id. */
  | ({ readonly family: "goal" } & Values<CallerTokens | "goalId" | "fact">)
  /** The terminal result of one work item. */
  | ({ readonly family: "wrk" } & Values<"pool" | CallerTokens | "id">)
  /** A submission that has no goal has taken effect. */
  | ({ readonly family: "eff" } & Values<CallerTokens | "id">)
  /** A checkpoint's settlement: it was answered, expired or was cancelled. This happens only once. */
  | ({ readonly family: "cp" } & Values<"token">)
  | ({ readonly family: "receipt" } & Values<CallerTokens | "id" | "sourceSeq">);

type Forms<T extends { readonly family: string }> = {
  readonly [F in T["family"]]: Form<Exclude<keyof Extract<T, { family: F }>, "family"> & TokenName>;
};

const EVENTS: Forms<EventTopic> = {
  ev: form("cluster", "event"),
  goal: form("owner", "actor", "uid", "goalId", "step"),
  cp: form("token", "step"),
};

const FACTS: Forms<FactTopic> = {
  dec: form("owner", "actor", "uid", "id"),
  quar: form("sourceSeq"),
  goal: form("owner", "actor", "uid", "goalId", "fact"),
  wrk: form("pool", "owner", "actor", "uid", "id"),
  eff: form("owner", "actor", "uid", "id"),
  cp: form("token"),
  receipt: form("owner", "actor", "uid", "id", "sourceSeq"),
};

export const eventTopic = (topic: EventTopic): string => write(EVENTS, topic);
export const factTopic = (topic: FactTopic): string => write(FACTS, topic);

/** Returns `undefined` for an unknown family or a malformed topic. */
export const parseEventTopic = (text: string): EventTopic | undefined => read<EventTopic>(EVENTS, text);
export const parseFactTopic = (text: string): FactTopic | undefined => read<FactTopic>(FACTS, text);

/** A type-erased form. `Forms` has already checked that each form matches its family. */
type AnyForm = { write: (values: never) => string[]; read: (tokens: readonly string[]) => object | undefined };

function write(forms: Readonly<Record<string, AnyForm>>, topic: { readonly family: string }): string {
  const shape = Object.hasOwn(forms, topic.family) ? forms[topic.family] : undefined;
  if (shape === undefined) throw badRequest("unknown topic family");
  return [topic.family, ...shape.write(topic as never)].join(".");
}

function read<T>(forms: Readonly<Record<string, AnyForm>>, text: string): T | undefined {
  const [family = "", ...tokens] = text.split(".");
  const values = Object.hasOwn(forms, family) ? forms[family]?.read(tokens) : undefined;
  return values === undefined ? undefined : ({ family, ...values } as T);
}
