/** A fingerprint is the digest of everything that determines a submission's effect. Retries share it (§13.4). */
import canonicalize from "canonicalize";
import { digestOf } from "../base/canonical.ts";
import { isObject } from "../base/json.ts";
import { dotForm } from "../base/principals.ts";
import type { AuthzMode } from "../endpoint/modes.ts";
import type { Submitter } from "./subjects.ts";

type Address = Submitter & {
  readonly endpoint: string;
  readonly command: string;
  readonly target?: { readonly mode: AuthzMode } | undefined;
};

/** `address` comes from the subject. `body` must be I-JSON, but may be incomplete: absent fields are left out. */
export function fingerprintOf(address: Address, body: Readonly<Record<string, unknown>>): string {
  const { op, target, auth, args, goalId, id } = body;
  const { inputDigest, outputDigest } = isObject(op) ? op : {};
  const { owner, actor, lifecycleUid, mappingRevision } = isObject(target) ? target : {};
  const text = canonicalize({
    args,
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
    target: isObject(target) ? { owner, actor, lifecycleUid, mappingRevision } : undefined,
  });
  return digestOf(text ?? "");
}
