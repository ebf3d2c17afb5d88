/**
 * A principal is the wire identity `(owner, actor)` (§2).
 *
 * Invariants
 * 1. Invalid tokens are rejected, never rewritten, so two inputs cannot map to one identity.
 * 2. Subjects, a message's `from.id`, and presence keys and cards (`card.id`) use the dot form, `owner.actor`. Consumer
 *    names use the dash form, `owner-actor`.
 * 3. A connection's nkey is never a principal.
 */
import { INBOX_NONCE, LIFECYCLE_UID, OWNER_TOKEN, PRINCIPAL_TOKEN, MAX_NAME_LENGTH, NOT_ONE_LINE } from "./grammar.ts";
import { badRequest } from "./errors.ts";
import { z } from "zod";
import { keepStart } from "./shorten.ts";

export type Principal = { readonly owner: string; readonly actor: string };

/** The owner of every principal in an open space (§2). */
export const OPEN_OWNER = "local";

/** Builds a principal. Throws `bad-request` unless both tokens match `[A-Za-z0-9_]{1,64}`. */
export function principal(owner: string, actor: string): Principal {
  for (const [field, token] of [
    ["owner", owner],
    ["actor", actor],
  ] as const) {
    if (!PRINCIPAL_TOKEN.test(token)) {
      throw badRequest(
        `${field} ${JSON.stringify(keepStart(token, 80))} is not a principal token`,
        "use 1 to 64 letters, digits or underscores",
      );
    }
  }
  return { owner, actor };
}

/** `owner.actor` (§2). */
export function dotForm(p: Principal): string {
  return `${p.owner}.${p.actor}`;
}

/** `owner-actor` (§2), for names that cannot contain a dot. */
export function dashForm(p: Principal): string {
  return `${p.owner}-${p.actor}`;
}

export function parseDotForm(text: string): Principal | undefined {
  return split(text, ".");
}

export function parseDashForm(text: string): Principal | undefined {
  return split(text, "-");
}

function split(text: string, separator: string): Principal | undefined {
  const parts = text.split(separator);
  const [owner, actor] = parts;
  if (parts.length !== 2 || owner === undefined || actor === undefined) return undefined;
  if (!PRINCIPAL_TOKEN.test(owner) || !PRINCIPAL_TOKEN.test(actor)) return undefined;
  return { owner, actor };
}

export function samePrincipal(a: Principal, b: Principal): boolean {
  return a.owner === b.owner && a.actor === b.actor;
}

/** Whether the owner is `local` or a well-formed `u_…` token. Messages from other owners must not be shown (§3). */
export function isOwnerToken(owner: string): boolean {
  return OWNER_TOKEN.test(owner);
}

export function isLifecycleUid(text: string): boolean {
  return LIFECYCLE_UID.test(text);
}

/** Builds a connection id, which is used only to scope the reply inbox. */
export function connId(lifecycleUid: string, nonce: string): string {
  if (!LIFECYCLE_UID.test(lifecycleUid)) throw badRequest("lifecycle UID is malformed");
  if (!INBOX_NONCE.test(nonce)) {
    throw badRequest("the inbox nonce must be 22 to 64 letters or digits");
  }
  return `${lifecycleUid}_${nonce}`;
}

/**
 * Encodes random bytes as a token of `[a-z0-9]`, 5 bits a character.
 * 17 bytes give the 26 characters of a lifecycle UID (130 bits are used).
 */
export function encodeToken(bytes: Uint8Array, length: number): string {
  const alphabet = "abcdefghijklmnopqrstuvwxyz234567";
  let bits = 0;
  let buffer = 0;
  const charCodes: number[] = [];
  for (const byte of bytes) {
    buffer = ((buffer << 8) | byte) & 0xfff;
    bits += 8;
    while (bits >= 5 && charCodes.length < length) {
      bits -= 5;
      charCodes.push(alphabet.charCodeAt((buffer >> bits) & 31));
    }
  }
  if (charCodes.length < length) throw badRequest(`need ${length} characters, got ${charCodes.length}`);
  return String.fromCharCode(...charCodes);
}

/** A source of random bytes, injected so that tests can be deterministic. */
export type RandomBytes = (count: number) => Uint8Array;

/** A fresh lifecycle UID: 26 characters, 130 random bits (§13.1). */
export function generateLifecycleUid(random: RandomBytes): string {
  return encodeToken(random(17), 26);
}

/** A fresh nonce for an inbox or a request: 26 characters, 130 random bits. */
export function generateNonce(random: RandomBytes): string {
  return encodeToken(random(17), 26);
}

/** The caller of a request. It is part of the subject, so broker permissions prevent forgery. */
export type Caller = {
  readonly principal: Principal;
  readonly uid: string;
  readonly generation?: string;
};

/** A message's sender, which can be any actor. `id` is `owner.actor`. */
export const EndpointRef = z.looseObject({
  id: z.string(),
  name: z.string(),
  role: z.string().optional(),
});

export type EndpointRef = { id: string; name: string; role?: string | undefined };

/** Validates a display name at mint and connect time: one line of 1 to 128 characters (§6). */
export function checkName(name: string): string {
  if (name.length === 0 || name.length > MAX_NAME_LENGTH) {
    throw badRequest(
      `a name must have 1 to ${MAX_NAME_LENGTH} characters, but this has ${name.length}`,
      "choose a name within that range",
    );
  }
  if (NOT_ONE_LINE.test(name) || !name.isWellFormed()) {
    throw badRequest("a name must be one line of well-formed text without control characters");
  }
  return name;
}
