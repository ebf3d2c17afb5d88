/** The keys under which a Serving service's records are stored. `records.ts` defines their binary layouts. */
import { type Codec, decode } from "../contract/codec.ts";
import { Active, Binding, Configuration, Operation, Policy, Rejection } from "./records.ts";

/** A key as hex, because a subject cannot contain raw bytes, and the layout of its value. */
export type Key<T> = { readonly hex: string; readonly codec: Codec<T> };

const PREFIX = Buffer.from("\0sv1").toString("hex");

/** `\0sv1`, a letter for the kind of record, then each ID as a big-endian u64. */
function key<T>(kind: string, codec: Codec<T>, ...ids: readonly number[]): Key<T> {
  const digits = ids.map((id) => id.toString(16).padStart(16, "0")).join("");
  return { hex: PREFIX + kind.charCodeAt(0).toString(16) + digits, codec };
}

export const servingKey = {
  configuration: key("c", Configuration),
  /** The current binding. */
  binding: key("b", Binding),
  /** The binding with a given revision. */
  revision: (revision: number) => key("v", Binding, revision),
  policy: (principal: number) => key("p", Policy, principal),
  operation: (principal: number, operation: number) => key("o", Operation, principal, operation),
  /** The processor's latest commit. */
  active: key("a", Active),
  rejection: (principal: number, input: number) => key("e", Rejection, principal, input),
} as const;

/**
 * Finds an operation or rejection in the processor's latest commit. Pending operations are stored only there. Outcomes
 * and rejections are stored there first, and may not have been copied to their own keys yet.
 */
export function recordIn<T>({ pending, final }: Active, { hex, codec }: Key<T>): T | undefined {
  const entry = [...pending, ...final].find((candidate) => candidate.key === hex);
  return entry && decode(codec, Buffer.from(entry.record, "hex"));
}
