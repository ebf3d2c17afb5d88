/**
 * Converts between values and the tokens of endpoint subjects (§13.2). A form is a fixed sequence of named tokens:
 * `form("command", "epoch")` writes `{ command: "run", epoch: 2 }` as `["run", "2"]`, and reads it back.
 *
 * Invariants
 * 1. A form parses exactly what it can write, and values round-trip unchanged.
 * 2. Writing throws on invalid input. Reading never throws.
 * 3. Each form has a fixed length, but the length is never used to choose between forms.
 */
import {
  COMMAND_TOKEN,
  DIGEST,
  GENERATION,
  ID_TOKEN,
  LIFECYCLE_UID,
  MAX_SUBJECT_BYTES,
  OWNER_TOKEN,
  PRINCIPAL_TOKEN,
  REQUEST_NONCE,
  WHOLE_NUMBER,
} from "../../../core/contract/grammar.ts";
import { digestHex } from "../../../core/contract/canonical.ts";
import { badRequest } from "../../../core/contract/errors.ts";
import { endpointName, endpointToken, isEndpointName } from "./names.ts";

type Token<T> = {
  /** `name` is used in the error message. */
  readonly write: (value: T, name: string) => string;
  readonly read: (token: string) => T | undefined;
};

/** Errors never include the value, because nonces are secret and ids may be private. */
function text(pattern: RegExp, expected: string): Token<string> {
  return {
    write: (value, name) => {
      // Check the type first: `test(undefined)` would match the string "undefined".
      if (typeof value !== "string" || !pattern.test(value)) throw badRequest(`${name} is not ${expected}`);
      return value;
    },
    read: (token) => (pattern.test(token) ? token : undefined),
  };
}

function count(min: number): Token<number> {
  const isCount = (value: number) => Number.isSafeInteger(value) && value >= min;
  return {
    write: (value, name) => {
      if (!isCount(value)) throw badRequest(`${name} must be an integer of at least ${min}`);
      return String(value);
    },
    read: (token) => {
      const value = WHOLE_NUMBER.test(token) ? Number(token) : Number.NaN;
      return isCount(value) ? value : undefined;
    },
  };
}

function oneOf<const T extends string>(words: readonly T[]): Token<T> {
  const read = (token: string) => words.find((word) => word === token);
  return {
    read,
    write: (value, name) => {
      if (read(value) === undefined) throw badRequest(`${name} must be one of ${words.join(", ")}`);
      return value;
    },
  };
}

const id = text(ID_TOKEN, "1 to 64 letters, digits, _ or -");
const word = text(COMMAND_TOKEN, "1 to 32 of a-z, 0-9 and -");
const uid = text(LIFECYCLE_UID, "26 to 32 of a-z and 0-9");
const digest = text(DIGEST, "a digest, sha256: and 64 hex digits");

/** How to validate, write and read each kind of token, by its name in §13.2. */
const TOKENS = {
  /** Where a request goes: to any one instance, to all instances, or to a named instance. */
  route: oneOf(["one", "all", "inst"]),
  endpoint: {
    write: endpointToken,
    read: (token: string) => {
      const read = endpointName(token);
      return isEndpointName(read) ? read : undefined;
    },
  },
  instanceId: uid,
  epoch: count(0),
  command: word,
  owner: text(OWNER_TOKEN, "an owner token"),
  actor: text(PRINCIPAL_TOKEN, "1 to 64 letters, digits or _"),
  uid,
  /** In an obligation's key: the UID of the lifecycle that the work acts on, or the literal `ep` if none. */
  target: {
    write: (value: string, name: string) => (value === "ep" ? value : uid.write(value, name)),
    read: (token: string) => (token === "ep" ? token : uid.read(token)),
  },
  generation: text(GENERATION, "32 lower-case hex digits"),
  nonce: text(REQUEST_NONCE, "22 to 64 letters, digits, _ or -"),
  id,
  goalId: id,
  timerId: id,
  sessionId: id,
  keyId: id,
  /** Identifies a checkpoint, where a long-running command waits to be resumed. */
  token: id,
  /** A managed agent's owner and name, joined by `-`. */
  nameToken: text(/^[A-Za-z0-9_-]{1,128}$/, "1 to 128 letters, digits, _ or -"),
  pool: word,
  cluster: id,
  event: id,
  /** The kind of progress event in a goal or checkpoint topic (`<t>` in §13.2; see `topics.ts`). */
  step: id,
  kind: id,
  sourceSeq: count(1),
  digest: {
    write: (value: string, name: string) => digestHex(digest.write(value, name)),
    read: (token: string) => digest.read(`sha256:${token}`),
  },
  timer: oneOf(["schedule", "armed", "fire"]),
  /** The direction in an attach session: `in` goes to the serving instance, and `out` to the caller. */
  side: oneOf(["in", "out"]),
  /** A goal's stored facts: its result, and the `bind` that reserves its id for one submission. */
  fact: oneOf(["result", "bind"]),
} as const;

export type TokenName = keyof typeof TOKENS;
export type TokenValue<K extends TokenName> = (typeof TOKENS)[K] extends Token<infer T> ? T : never;
export type Values<K extends TokenName> = { readonly [Name in K]: TokenValue<Name> };

export type Form<K extends TokenName> = {
  readonly write: (values: Values<K>) => string[];
  /** Returns `undefined` if the token count is wrong or any token is invalid. */
  readonly read: (tokens: readonly string[]) => Values<K> | undefined;
};

export function form<K extends TokenName = never>(...names: readonly K[]): Form<K> {
  return {
    // TypeScript cannot relate each name in a union to its value type.
    write: (values) => names.map((name) => writeToken(name, values[name] as never)),
    read: (tokens) => {
      if (tokens.length !== names.length) return undefined;
      const values: Partial<Record<TokenName, string | number>> = {};
      let index = 0;
      for (const name of names) {
        const value = TOKENS[name].read(tokens[index] ?? "");
        if (value === undefined) return undefined;
        values[name] = value;
        index += 1;
      }
      return values as Values<K>;
    },
  };
}

/** Validates and encodes a single token, for patterns that mix tokens and wildcards. */
export function writeToken<K extends TokenName>(name: K, value: TokenValue<K>): string {
  return TOKENS[name].write(value as never, name);
}

/** Joins tokens and enforces the subject length limit. */
export function joinSubject(tokens: readonly string[]): string {
  const subject = tokens.join(".");
  if (Buffer.byteLength(subject) > MAX_SUBJECT_BYTES) throw badRequest("the subject is longer than 1024 bytes");
  return subject;
}

/** Splits a subject, or returns no tokens if it exceeds the length limit. */
export function splitSubject(subject: string): string[] {
  return subject.length > MAX_SUBJECT_BYTES ? [] : subject.split(".");
}
