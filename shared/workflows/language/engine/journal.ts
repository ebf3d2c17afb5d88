/** Step keys, and the hashes that identify inputs and requests and generate random numbers. */
import { hash } from "node:crypto";
import { LIMITS } from "../limits.ts";
import type { JournalEntry } from "../types.ts";

type StepIdentity = Pick<JournalEntry, "scope" | "kind" | "name" | "occurrence">;

/**
 * Returns a key such as `/parallel:checks#0/b:lint/turn:fix#2`: occurrence 2 of the `turn` step named `fix`, in the
 * branch `lint` of the `parallel` scope named `checks`.
 */
export function keyOf({ scope, kind, name, occurrence }: StepIdentity): string {
  return `${scope}/${kind}${name ? `:${name}` : ""}#${occurrence}`;
}

export function branchPath(scopeKey: string, key: string): string {
  const fits = key.length <= LIMITS.keptBranchKeyLength;
  return `${scopeKey}/b:${fits ? key : `${key.slice(0, 96).toWellFormed()}~${digest(key).slice(-24)}`}`;
}

/** Whether a step's key, or a branch's path, lies inside a scope of this kind. */
export const isInside = (kind: "once" | "race" | "defer", path: string): boolean =>
  path.includes(kind) &&
  path
    .split("/")
    .slice(0, -1)
    .some((part) => part.startsWith(`${kind}:`) || part.startsWith(`${kind}#`));

export const isWithin = (scope: string, path: string): boolean => scope === path || scope.startsWith(`${path}/`);

/** Whether two branches can run at the same time. */
export function areConcurrent(scope: string, other: string): boolean {
  const [left, right] = [scope.split("/"), other.split("/")];
  const index = left.findIndex((part, at) => part !== right[at]);
  return index > 0 && left[index]?.startsWith("b:") === true && !left[index - 1]?.startsWith("waitUntil");
}

/** Returns the id of the run that a `child` step starts. */
export const childOf = ({ kind, external }: JournalEntry): string | undefined =>
  kind === "child" ? (external as { run?: string } | null | undefined)?.run : undefined;

/** Returns a key and its prefixes, which are the keys of the enclosing scopes and the paths of their branches. */
export const withAncestors = (key: string): string[] =>
  [...key.matchAll(/\/|$/g)].map(({ index }) => key.slice(0, index));

const isSameStep = (a: StepIdentity, b: StepIdentity | undefined): boolean =>
  a.occurrence === b?.occurrence && a.name === b.name && a.kind === b.kind && a.scope === b.scope;

/** Returns the last entry of each step by key, in the order in which the steps began. */
export function foldJournal(entries: readonly JournalEntry[]): Map<string, JournalEntry> {
  const folded = new Map<string, JournalEntry>();
  entries.forEach((entry, index) => {
    // Most pending entries are replaced by the next entry, and building their keys would slow a replay down.
    if (!isSameStep(entry, entries[index + 1])) folded.set(keyOf(entry), entry);
  });
  return folded;
}

export const digest = (canonicalText: string): string => `sha256:${hash("sha256", canonicalText)}`;

export function requestIdOf(runId: string, key: string, inputHash: string, attempt: number): string {
  return hash("sha256", JSON.stringify([runId, key, inputHash, attempt]), "base64url");
}

/** The id of the checkpoint that asks for the result of an interrupted `ask`. */
export const holdIdOf = (requestId: string): string => hash("sha256", JSON.stringify([requestId, "hold"]), "base64url");

/** Returns the `n`th random number of a branch, at least 0 and below 1. */
export function seededRandom(seed: string, path: string, n: number): number {
  return Number.parseInt(hash("sha256", `${seed}\0${path}\0${n}`).slice(0, 12), 16) / 2 ** 48;
}
