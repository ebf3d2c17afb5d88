/**
 * Records and reads the credentials of the target mode `exact` (§13.2).
 *
 * Invariants
 * 1. A credential is recorded under its holder's lifecycle before it is returned, so it ends when the holder is revoked.
 * 2. Its permit is written first, and allows nothing without that record. No grant changes.
 */
import { z } from "zod";
import { retryOnConflict } from "../../core/broker/errors.ts";
import { canonicalDigest } from "../../core/contract/canonical.ts";
import { ErrorCode, badRequest, notExecuted } from "../../core/contract/errors.ts";
import { USER_NKEY } from "../../core/contract/grammar.ts";
import { dotForm, principal } from "../../core/contract/principals.ts";
import { isPublicKey } from "../../core/keys/keys.ts";
import { limitLifetime } from "../../core/keys/lifetimes.ts";
import { AuthzMode } from "../../endpoints/contract/wire/modes.ts";
import { isCoreEndpoint } from "../../endpoints/contract/wire/names.ts";
import { GovernRow } from "../../endpoints/rows/instances.ts";
import { recordKey } from "../../endpoints/rows/record-kinds.ts";
import { ActorRow, actorKey } from "../../identity/rows/actors.ts";
import type { LifecycleRef } from "../../identity/rows/runs.ts";
import { recordDerivedCredential } from "../../identity/server/credentials/derived.ts";
import { type LedgerStore, putRow, readRow } from "../../identity/server/store.ts";
import { readHead } from "../../identity/server/transitions.ts";
import { type ExactAnswer, type ExactArgs, ExactPermit } from "../contract/exact.ts";

type Deps = { readonly ledger: LedgerStore; readonly now: () => number };

const MAX_PER_HOLDER = 64;
const ATTEMPTS = 8;

/** One lifecycle's permits. Expired ones are dropped at the next write. */
const PermitsRow = z.object({ permits: z.array(ExactPermit) });
const keyOf = (holderUid: string): string => `stage.${holderUid}.exact`;

const unexpired = (row: z.infer<typeof PermitsRow> | undefined, now: number): ExactPermit[] =>
  row?.permits.filter(({ expires }) => expires * 1000 > now) ?? [];

/** `now` is in epoch milliseconds. */
export async function readPermits(ledger: Pick<LedgerStore, "read">, uid: string, now: number): Promise<ExactPermit[]> {
  return unexpired((await readRow(ledger, "auth", keyOf(uid), PermitsRow))?.value, now);
}

/** A repeat with the same key returns the first permit, with its expiry. */
export async function recordExact(deps: Deps, args: ExactArgs): Promise<Omit<ExactAnswer, "jwt">> {
  const { ledger, now } = deps;
  const { userKey, endpoint, command } = args;
  if (!isPublicKey(USER_NKEY, userKey)) throw badRequest("userKey is not a public user key");
  await assertDeclared(ledger, args);
  const [holder, target] = [await currentLifecycle(ledger, args.holder), await currentLifecycle(ledger, args.target)];
  const grant = (await readRow(ledger, "auth", actorKey.actor(holder), ActorRow))?.value;
  if (grant?.state !== "active" || grant.lifecycleUid !== holder.uid) {
    const next = "name an actor that has signed in, or an agent from cotal mint";
    throw notExecuted(ErrorCode.FailedPrecondition, `${dotForm(holder)} has no grant of its own`, next);
  }
  const expires = Math.floor(now() / 1000) + limitLifetime(args.ttlSeconds);
  const permit = await addPermit(deps, holder.uid, { userKey, endpoint, command, target, expires });
  const entry = { principal: holder, uid: holder.uid, credentialId: userKey, expires: permit.expires, handles: [] };
  await recordDerivedCredential(ledger, entry);
  return { ...permit, holder };
}

async function assertDeclared(ledger: LedgerStore, { endpoint, command }: ExactArgs): Promise<void> {
  const key = recordKey("govern", { endpoint });
  const head = isCoreEndpoint(endpoint) ? undefined : (await readRow(ledger, "records", key, GovernRow))?.value;
  const declared = head?.commands.find((one) => one.command === command);
  if (declared === undefined)
    throw notExecuted(
      ErrorCode.NotFound,
      `no custom endpoint ${endpoint} has a command ${command}`,
      "see cotal endpoints",
    );
  if (declared.modes?.includes(AuthzMode.Exact) !== true)
    throw badRequest(`${command} does not have the target mode exact`, "add it to the command's modes");
  if (declared.journal === true)
    throw badRequest(`${command} is submitted, and the mode exact allows only calls`, "lend it with a handle instead");
}

async function currentLifecycle(ledger: LedgerStore, party: ExactArgs["target"]): Promise<LifecycleRef> {
  const who = principal(party.owner, party.actor);
  const head = (await readHead(ledger, who))?.value;
  if (head?.state !== "active")
    throw notExecuted(ErrorCode.NotFound, `${dotForm(who)} is not an active actor`, "it must have connected once");
  if (head.lifecycleUid === (party.uid ?? head.lifecycleUid)) return { ...who, uid: head.lifecycleUid };
  throw notExecuted(ErrorCode.Expired, `${dotForm(who)} has another lifecycle now`, "check that you still mean it");
}

function addPermit({ ledger, now }: Deps, holderUid: string, permit: ExactPermit): Promise<ExactPermit> {
  const termsOf = (one: ExactPermit): string => canonicalDigest({ ...one, expires: 0 });
  return retryOnConflict(ATTEMPTS, async () => {
    const row = await readRow(ledger, "auth", keyOf(holderUid), PermitsRow);
    const permits = unexpired(row?.value, now());
    const earlier = permits.find(({ userKey }) => userKey === permit.userKey);
    if (earlier !== undefined && termsOf(earlier) === termsOf(permit)) return earlier;
    if (earlier !== undefined) throw notExecuted(ErrorCode.AlreadyExists, "this key is in use", "generate a new key");
    if (permits.length >= MAX_PER_HOLDER) {
      const message = `an actor may hold ${MAX_PER_HOLDER} exact credentials at once`;
      throw notExecuted(ErrorCode.ResourceExhausted, message, "wait until one expires");
    }
    await putRow(ledger, "auth", keyOf(holderUid), { permits: [...permits, permit] }, row);
    return permit;
  });
}
