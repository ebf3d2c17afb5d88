/**
 * Parses and compares capabilities, the entries of a grant that allow commands or administration (§9). The forms are:
 *
 * - `supervise`: a built-in word, such as `serve`, a `CapabilityName` or a scope from `views.ts`.
 * - `com.example.echo`: the endpoint's commands that are declared without a `capability` field.
 * - `com.example.echo:audit`: its commands that are declared with `capability: "audit"`.
 * - `com.example.echo@all`: as without the suffix, plus calling all instances at once.
 *
 * Invariants
 * 1. Each capability has one spelling, and stored lists have no duplicates. Invalid ones are rejected when granted.
 * 2. Capabilities name only user-defined endpoints. Built-in endpoints are granted by profile.
 * 3. `X@all` includes `X`. No other capability includes another.
 */
import { z } from "zod";
import { COMMAND_TOKEN } from "../../../core/contract/grammar.ts";
import { badRequest } from "../../../core/contract/errors.ts";
import { keepStart } from "../../../core/contract/shorten.ts";
import { isEndpointName } from "./names.ts";
import { Scope } from "./views.ts";

/** Allows registering and serving the endpoints assigned to the actor's owner. */
export const SERVE_CAPABILITY = "serve";

/** Capabilities for agents, workflows and targeted commands. */
export const CapabilityName = {
  Spawn: Scope.Spawn,
  Run: "run",
  /** For people only. A managed agent or `cotal mcp` never has it. */
  Approve: "approve",
  /** The part of `approve` that allows answering the approvals which name the actor. */
  ApproveNamed: "approve-named",
  /** Allows reading every run of the space and, with `approve`, answering their checkpoints. */
  Review: "review",
  /** Allows giving a child actor any role. Otherwise a child can hold only its parent's role. */
  AssignRoles: "assign-roles",
  /** Adds the target mode `any` to the commands of the actor's other capabilities. It is never passed on (§13.2). */
  AnyTarget: "any-target",
} as const;

/** Returns the capability in the list with which its holder answers approvals, if it has one. */
export const approvingCapability = (list: readonly string[]): string | undefined =>
  list.find((name) => name === CapabilityName.Approve || name === CapabilityName.ApproveNamed);

/** Maximum number of capabilities per actor (§9). */
export const MAX_CAPABILITIES = 32;

const ALL = "@all";

/** The `capability` field of a command, such as `audit` or `deploy.read`. */
export const DECLARED_CAPABILITY = /^[a-z0-9-](?:[a-z0-9.-]{0,30}[a-z0-9-])?$/;

/** How stored grants and governance heads spell a declared capability. Their schemas allow no dot there. */
export const grantSpelling = (declared: string): string => declared.replaceAll(".", "-");

/** The built-in capabilities. */
export const CAPABILITY_WORDS: readonly string[] = [
  ...new Set([...Object.values(Scope), SERVE_CAPABILITY, ...Object.values(CapabilityName)]),
];

export type Capability =
  | { readonly kind: "word"; readonly word: string }
  | {
      readonly kind: "endpoint";
      readonly endpoint: string;
      /** The name after the colon, if any. `scatter` is true for the `@all` form. */
      readonly capability?: string;
      readonly scatter: boolean;
    };

export function parseCapability(text: string): Capability | undefined {
  if (COMMAND_TOKEN.test(text)) return { kind: "word", word: text };
  const scatter = text.endsWith(ALL);
  const [endpoint = "", capability, ...extra] = (scatter ? text.slice(0, -ALL.length) : text).split(":");
  const isUserEndpoint = endpoint.includes(".") && isEndpointName(endpoint);
  if (!isUserEndpoint || extra.length > 0 || (capability !== undefined && !COMMAND_TOKEN.test(capability)))
    return undefined;
  return { kind: "endpoint", endpoint, scatter, ...(capability === undefined ? {} : { capability }) };
}

/** Parses the capabilities that name an endpoint, and leaves out the others. */
export const endpointCapabilities = (list: readonly string[]): Extract<Capability, { kind: "endpoint" }>[] =>
  list.map(parseCapability).filter((parsed) => parsed?.kind === "endpoint");

export const isCapability = (text: string): boolean => parseCapability(text) !== undefined;

const capability = z.string().refine(isCapability, "not a valid capability: expected WORD or ENDPOINT[:NAME][@all]");

/** Capabilities in a request, in any order. */
export const RequestedCapabilities = z.array(capability).max(MAX_CAPABILITIES);
/** Capabilities as stored: sorted and unique. */
export const StoredCapabilities = RequestedCapabilities.refine(isSortedSet, "must be sorted and unique");

export function isSortedSet(list: readonly string[]): boolean {
  return list.every((text, index) => index === 0 || (list[index - 1] ?? "") < text);
}

/** Sorts and deduplicates, so that equal grants produce equal rows. */
export function sortedCapabilities(list: readonly string[]): string[] {
  return [...new Set(list)].toSorted();
}

/** Validates and normalises capabilities for a grant. Throws `bad-request` for a malformed or unknown one. */
export function grantedCapabilities(list: readonly string[]): string[] {
  for (const text of list) {
    const parsed = parseCapability(text);
    if (parsed === undefined) {
      throw badRequest(
        `${JSON.stringify(keepStart(text, 120))} is not a valid capability`,
        "use an endpoint name such as com.example.echo, optionally with a named capability (com.example.echo:audit, " +
          "with - for each dot after the colon) " +
          `and @all to call all instances; or use one of ${CAPABILITY_WORDS.join(", ")}`,
      );
    }
    if (parsed.kind === "word" && !CAPABILITY_WORDS.includes(parsed.word)) {
      throw badRequest(
        `the capability ${JSON.stringify(text)} is unknown`,
        `use one of ${CAPABILITY_WORDS.join(", ")}, or prefix it with its endpoint: ` + `com.example.echo:${text}`,
      );
    }
  }
  const sorted = sortedCapabilities(list);
  if (sorted.length <= MAX_CAPABILITIES) return sorted;
  throw badRequest(`${sorted.length} capabilities exceed the limit of ${MAX_CAPABILITIES}`, "grant fewer capabilities");
}

/** Whether `outer` grants everything that `inner` does. */
export function containsCapability(outer: string, inner: string): boolean {
  return outer === inner || outer === `${inner}${ALL}`;
}

export function intersectCapabilities(first: readonly string[], second: readonly string[]): string[] {
  const within = (list: readonly string[], all: readonly string[]) =>
    list.filter((inner) => all.some((outer) => containsCapability(outer, inner)));
  return sortedCapabilities([...within(first, second), ...within(second, first)]);
}

/** A command and its required capability, as recorded in the endpoint's governance head. */
export type CommandRequirement = { readonly command: string; readonly capability?: string | undefined };

/** Whether the capability grants this command of its endpoint. */
export function grantsCommand(
  capability: Extract<Capability, { kind: "endpoint" }>,
  requirement: CommandRequirement,
): boolean {
  return capability.capability === (requirement.capability && grantSpelling(requirement.capability));
}
