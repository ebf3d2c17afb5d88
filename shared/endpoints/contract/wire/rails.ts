/**
 * A rail is a subject prefix for endpoint requests and replies (§13.2). Ordinary callers use `ep`. A caller whose
 * permissions come from an issuance (§13.15) uses `ep.v1`, and adds the issuance's id (`generation`) after its UID.
 *
 * Invariants
 * 1. A caller with a generation always uses `ep.v1`. Any other caller always uses `ep`.
 * 2. The fourth token identifies the rail. The token count never does.
 * 3. Every subject ends with the caller and a nonce.
 */
import { SPACE_TOKEN } from "../../../core/contract/grammar.ts";
import type { Caller } from "../../../core/contract/principals.ts";
import { ROOT, spaceToken } from "../../../core/contract/subjects.ts";
import { form, splitSubject } from "./forms.ts";

/** The caller's tokens, as every request and reply carries them. */
export type CallerTail = {
  readonly owner: string;
  readonly actor: string;
  readonly uid: string;
  readonly generation?: string;
};

/** The final tokens of every request and reply subject. */
export type CallTail = CallerTail & { readonly nonce: string };

export const Rail = { Legacy: "ep", Versioned: "ep.v1" } as const;
export type Rail = (typeof Rail)[keyof typeof Rail];

const VERSION = "v1";

export function railOf(caller: { readonly generation?: string }): Rail {
  return caller.generation === undefined ? Rail.Legacy : Rail.Versioned;
}

/** `cotal.<space>.ep` or `cotal.<space>.ep.v1`, as tokens. */
export function railPrefix(space: string, rail: Rail): string[] {
  return [ROOT, spaceToken(space), rail];
}

/** Splits off the rail prefix, or returns `undefined` if there is none. */
export function splitRail(subject: string): { space: string; rail: Rail; rest: string[] } | undefined {
  const [root, space, kind, ...rest] = splitSubject(subject);
  if (root !== ROOT || space === undefined || !SPACE_TOKEN.test(space) || kind !== Rail.Legacy) return undefined;
  return rest[0] === VERSION
    ? { space, rail: Rail.Versioned, rest: rest.slice(1) }
    : { space, rail: Rail.Legacy, rest };
}

const CALLER = form("owner", "actor", "uid");
const GENERATION = form("generation");
const NONCE = form("nonce");
const TAIL = {
  [Rail.Legacy]: CALLER,
  [Rail.Versioned]: form("owner", "actor", "uid", "generation"),
} as const;

export function callerTokens({ principal: { owner, actor }, uid, generation }: Caller): string[] {
  return [
    ...CALLER.write({ owner, actor, uid }),
    ...(generation === undefined ? [] : GENERATION.write({ generation })),
  ];
}

export function tailOf({ principal: { owner, actor }, uid, generation }: Caller, nonce: string): CallTail {
  return { owner, actor, uid, nonce, ...(generation === undefined ? {} : { generation }) };
}

/** Extracts the caller from a parsed subject, the only trusted source of its identity. */
export function callerOf({ owner, actor, uid, generation }: CallerTail): Caller {
  return { principal: { owner, actor }, uid, ...(generation === undefined ? {} : { generation }) };
}

export function tailTokens(tail: CallTail): string[] {
  const { generation } = tail;
  const caller = generation === undefined ? CALLER.write(tail) : TAIL[Rail.Versioned].write({ ...tail, generation });
  return [...caller, ...NONCE.write(tail)];
}

/** Parses the caller tokens before the nonce. */
export function readTail(tokens: readonly string[], rail: Rail): CallerTail | undefined {
  return TAIL[rail].read(tokens);
}
