/** A fingerprint is the digest of everything that determines a submission's effect. Retries share it (§13.4). */
import canonicalize from "canonicalize";
import { digestOf } from "../../core/contract/canonical.ts";
import { isObject } from "../../core/contract/json.ts";
import { dotForm } from "../../core/contract/principals.ts";
import type { AuthzMode } from "../../endpoints/contract/wire/modes.ts";
import type { Submitter } from "./subjects.ts";

type Address = Submitter & {
  readonly endpoint: string;
  readonly command: string;
  readonly target?: { readonly mode: AuthzMode } | undefined;
};

/** `address` comes from the subject. `body` must be I-JSON (RFC 7493). Fields that it lacks are left out. */
export function fingerprintOf(address: Address, body: Readonly<Record<string, unknown>>): string {
  const { op, target, auth, args, goalId, id } = body;
  const { inputDigest, outputDigest } = isObject(op) ? op : {};
  const { owner, actor, lifecycleUid, mappingRevision } = isObject(target) ? target : {};
  const others = canonicalText({
    authDigest: typeof auth === "string" ? digestOf(auth) : undefined,
    authz: address.target?.mode,
    caller: { id: dotForm(address), lifecycleUid: address.uid },
    class: body["class"],
    command: address.command,
    endpoint: address.endpoint,
    goalId,
    id,
    inputDigest,
    outputDigest,
    target: isObject(target) ? { actor, lifecycleUid, mappingRevision, owner } : undefined,
  });
  // Splice `args` in at the front, where it sorts. Its keys are often unsorted, and serialising it separately lets the
  // other fields take the fast path of `canonicalText`.
  return digestOf(args === undefined ? others : `{"args":${canonicalText(args)},${others.slice(1)}`);
}

/** For I-JSON whose names are in order, `JSON.stringify` gives the canonical form and is faster. */
const canonicalText = (value: unknown): string =>
  hasSortedNames(value) ? JSON.stringify(value) : (canonicalize(value) ?? "");

function hasSortedNames(value: unknown): boolean {
  if (!isObject(value)) return !Array.isArray(value) || value.every(hasSortedNames);
  let previous = "";
  for (const name in value) {
    if (name < previous || !hasSortedNames(value[name])) return false;
    previous = name;
  }
  return true;
}
