/**
 * Creates and reads instance authorities (§13.1).
 *
 * Invariants
 * 1. An authority's terms never change, and a revoked one is never active again.
 * 2. Instance ids are derived from the family and the owner, so a caller cannot choose another's id.
 */
import { createHash } from "node:crypto";
import { canonicalDigest } from "../../core/contract/canonical.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../core/contract/errors.ts";
import { encodeToken } from "../../core/contract/principals.ts";
import {
  AUTHORITIES,
  AUTHORITY_ENDED,
  AuthorityRow,
  AuthorityTerms,
  authorityKey,
  isInForce,
} from "../rows/authorities.ts";
import { type AuthorityFamily, instancePrincipal } from "../rows/endpoints.ts";
import { loginKey } from "../rows/logins.ts";
import { mapConcurrent } from "../../core/async/map-concurrent.ts";
import { reserve } from "./lifecycle/reservation.ts";
import type { RegistrationLedgerDeps } from "./instances/types.ts";
import { LEDGER_CONCURRENCY, type LedgerStore, type Row, createOrRead, readRow } from "./store.ts";

type Deps = Pick<RegistrationLedgerDeps, "ledger" | "now">;

/** What a request has proved about itself. */
export type AuthorityRef = Pick<AuthorityTerms, "family" | "owner" | "instanceId">;

/** `seed` distinguishes an owner's instances within a family. It is, for example, an installation or environment id. */
export function authorityInstanceId(family: AuthorityFamily, owner: string, seed: string): string {
  return encodeToken(createHash("sha256").update([family, owner, seed].join("\0")).digest(), 26);
}

export const readAuthority = (
  ledger: Pick<LedgerStore, "read">,
  instanceId: string,
): Promise<Row<AuthorityRow> | undefined> => readRow(ledger, "records", authorityKey(instanceId), AuthorityRow);

/** Throws `permission-denied` unless the authority is in force and has this family and owner. */
export async function requireAuthority({ ledger, now }: Deps, ref: AuthorityRef): Promise<Row<AuthorityRow>> {
  const found = await readAuthority(ledger, ref.instanceId);
  if (found?.value.family !== ref.family || found.value.owner !== ref.owner) {
    throw notExecuted(ErrorCode.PermissionDenied, `you have no ${ref.family} authority for instance ${ref.instanceId}`);
  }
  if (isInForce(found.value, now())) return found;
  throw new CotalError(ErrorCode.PermissionDenied, `${found.value.name} was removed from the space, or has expired`, {
    outcome: Outcome.NotExecuted,
    next: "register a new instance",
    details: [{ kind: AUTHORITY_ENDED }],
  });
}

/**
 * Creates an authority. Idempotent, but other terms for the same id are a `conflict`. Run one call per owner at a time.
 * With `toRevoke`, the caller revokes it at once, so the owner's limit does not apply.
 */
export async function bindAuthority(
  deps: Deps,
  terms: AuthorityTerms,
  { toRevoke = false } = {},
): Promise<Row<AuthorityRow>> {
  const { ledger } = deps;
  if ((await readAuthority(ledger, terms.instanceId)) === undefined) {
    if (!toRevoke) await countAgainstOwner(deps, terms);
    await reserveInstance(deps, terms);
    await createOrRead(ledger, "records", authorityKey(terms.instanceId), AuthorityRow, {
      v: 1,
      ...terms,
      state: "active",
    });
  }
  const found = await requireAuthority(deps, terms);
  if (digestOfTerms(found.value) === digestOfTerms(terms)) return found;
  throw notExecuted(ErrorCode.Conflict, `${found.value.name} exists with other settings`, "choose another name");
}

const digestOfTerms = (terms: AuthorityTerms): string =>
  canonicalDigest(JSON.parse(JSON.stringify(AuthorityTerms.parse(terms))));

/** Reserves the instance id as a lifecycle UID, so that no other lifecycle can have it. */
async function reserveInstance({ ledger, now }: Deps, { owner, instanceId }: AuthorityRef): Promise<void> {
  const opId = `bind-${instanceId}`;
  const row = await reserve(ledger, {
    v: 1,
    lifecycleUid: instanceId,
    ...instancePrincipal(owner, instanceId),
    opId,
    at: now(),
  });
  if (row.opId !== opId || row.owner !== owner) throw notExecuted(ErrorCode.AlreadyExists, "the instance id is taken");
}

/** Throws if the owner is at the family's limit. Otherwise adds the instance to the owner's index of authorities. */
async function countAgainstOwner({ ledger, now }: Deps, { family, owner, instanceId }: AuthorityRef): Promise<void> {
  const { maxPerOwner } = AUTHORITIES[family];
  if (maxPerOwner === undefined) return;
  const keys = await ledger.keys("auth", loginKey.owned(family, owner, "*"));
  const rows = await mapConcurrent(keys, LEDGER_CONCURRENCY, (key) =>
    readAuthority(ledger, key.split(".").at(-1) ?? ""),
  );
  if (rows.filter((row) => row !== undefined && isInForce(row.value, now())).length >= maxPerOwner) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `an owner may register at most ${maxPerOwner} instances of this kind`,
      "remove one that you no longer use",
    );
  }
  const key = loginKey.owned(family, owner, instanceId);
  if (!keys.includes(key)) await ledger.create("auth", key, { v: 1 });
}
