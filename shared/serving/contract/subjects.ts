/**
 * The subjects of the stream in which Serving stores each service's inputs (the commands for its processor) and records
 * (its state, see `keys.ts`). Services and principals appear in them as numbers: registering a name stores an empty
 * message on its `name` subject, and that message's stream sequence is the name's number.
 */
import { spaceSubjects } from "../../core/contract/subjects.ts";
import type { Key } from "../rows/keys.ts";

export type NameKind = "service" | "principal" | "application";

/** Who an input is from. Only a caller's signed request has a `sequence`. */
export type Origin = { readonly principal: number; readonly sequence?: number };

export function servingSubjects(space: string) {
  const prefix = spaceSubjects(space).srvAll.slice(0, -".>".length);
  return {
    name: (kind: NameKind, name: string) => `${prefix}.name.${kind}.${name}`,
    record: (service: number, { hex }: Pick<Key<unknown>, "hex">) => `${prefix}.rec.${service}.${hex}`,
    input: (service: number, { principal, sequence }: Origin) =>
      `${prefix}.in.${service}.${principal}.${sequence ?? "internal"}`,
    inputs: (service: number) => `${prefix}.in.${service}.>`,
    inputsFrom: (service: number, principal: number) => `${prefix}.in.${service}.${principal}.*`,
    /** Unused, except while a restore fills gaps in the stream. */
    gap: `${prefix}.gap`,
    /** Where a service's process announces commits to gateways. No dot follows `prefix`, so no stream stores it. */
    commits: `${prefix}commit`,
  } as const;
}

/** Reverses `servingSubjects().input`. */
export function originOf(subject: string): Origin {
  const [principal, sequence] = subject.split(".").slice(-2);
  return { principal: Number(principal), ...(sequence === "internal" ? {} : { sequence: Number(sequence) }) };
}
