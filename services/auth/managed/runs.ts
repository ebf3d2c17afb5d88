/**
 * The identities of workflow runs (§14). Callers must not call these functions concurrently for the same run.
 *
 * Invariants
 * 1. A run may do only what both its ceiling and its starter's current grant allow.
 *    It may also call the user-owned services that its starter may pass on now.
 * 2. Admission only reserves a UID. The first login activates the lifecycle, which has no inbox.
 * 3. A login checks the run again after recording its credential, so no credential is returned after a retirement.
 */
import { UNLIMITED } from "../../../shared/profiles/self-minted-credential.ts";
import type { HolderScope } from "../../../shared/core/contract/permission-row.ts";
import { resolveCapabilities } from "../../../shared/identity/server/capabilities.ts";
import { recordRootCredential } from "../../../shared/identity/server/credentials/record.ts";
import { rootCredentialId } from "../../../shared/identity/server/credentials/root.ts";
import { activate } from "../../../shared/identity/server/lifecycle/activation.ts";
import { reserve } from "../../../shared/identity/server/lifecycle/reservation.ts";
import { operationStore } from "../../../shared/identity/server/operation-store.ts";
import { type LedgerStore, readRow } from "../../../shared/identity/server/store.ts";
import { readGate, readHead } from "../../../shared/identity/server/transitions.ts";
import {
  AdmittedRun,
  type RunAdmitArgs,
  type RunLoginAnswer,
  type RunLoginArgs,
} from "../../../shared/identity/contract/managed-identities.ts";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { generateLifecycleUid, principal, samePrincipal } from "../../../shared/core/contract/principals.ts";
import type { ConnectionLimits } from "../../../shared/core/contract/space-settings.ts";
import { CapabilityName, intersectCapabilities } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { type RunCeiling, RunGrantRow, runActor, runGrantKey } from "../../../shared/identity/rows/runs.ts";
import { signerFor } from "../../../shared/daemon/keys.ts";
import { mintUser } from "../../../shared/profiles/jwt.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { isPassedOn } from "../../../shared/user-services/rows.ts";
import { commandsOfActor } from "../../../shared/user-services/server/access.ts";
import type { AuthKeys } from "../keys.ts";
import { activationRequestFor } from "../authority/activation.ts";
import type { AuthorityDeps } from "../authority/dependencies.ts";
import { intersectChannelLists, normalisePermissions } from "../authority/envelope.ts";
import { finishActorRetirement } from "../authority/retire.ts";
import { PERSONAL_CAPABILITIES, denied, requireDelegator } from "./delegator.ts";
import type { Retirer } from "./retirer.ts";
import { limitLifetime, CredentialLifetime } from "../../../shared/core/keys/lifetimes.ts";
import { fenced } from "../authority/fence.ts";

export type RunDeps = AuthorityDeps & {
  readonly keys: AuthKeys;
  readonly limits: () => ConnectionLimits;
  /** Resolves once every server of the broker answers, or the signal aborts. */
  readonly untilServersAnswer: (signal: AbortSignal) => Promise<unknown>;
};

const readRun = (ledger: LedgerStore, actor: string) => readRow(ledger, "auth", runGrantKey(actor), RunGrantRow);
const withoutPersonal = (capabilities: readonly string[]): string[] =>
  capabilities.filter((name) => !PERSONAL_CAPABILITIES.includes(name));
const runEnded = () => denied("the run has ended or was never admitted", "start or resume a run");

export async function admitRun(deps: AuthorityDeps, args: RunAdmitArgs): Promise<AdmittedRun> {
  const run = await ensureGrant(deps, args);
  const who = principal(run.owner, run.actor);
  const { opId } = activationRequestFor(deps, "enrol", who, run.uid);
  await reserve(deps.ledger, { v: 1, ...who, lifecycleUid: run.uid, opId, at: deps.now() });
  return AdmittedRun.parse(run);
}

async function ensureGrant(deps: AuthorityDeps, args: RunAdmitArgs): Promise<RunGrantRow> {
  const { ledger } = deps;
  const who = principal(args.starter.owner, runActor(args.runId));
  const [found, { value: starter, revision }] = await Promise.all([
    readRun(ledger, who.actor),
    requireDelegator(ledger, args.starter, CapabilityName.Run),
  ]);
  if (found !== undefined) {
    if (!samePrincipal(found.value.starter, starter) || found.value.starter.uid !== starter.lifecycleUid) {
      throw denied("the run belongs to another starter", "start a new run");
    }
    if (found.value.state === "active") return found.value;
    // Only readmission after a restore passes a ceiling. A late retry of the first admission must not revive the run.
    if (args.ceiling === undefined) throw runEnded();
    await finishActorRetirement(deps, who, found.value.uid);
  } else if (args.ceiling === undefined && (await readHead(ledger, who)) !== undefined) {
    // The run's grant has been pruned.
    throw runEnded();
  }
  const { capabilities, ...lists } = normalisePermissions(found?.value.ceiling ?? args.ceiling ?? starter);
  const run: RunGrantRow = {
    v: 1,
    ...who,
    uid: generateLifecycleUid(deps.random),
    state: "active",
    starter: { owner: starter.owner, actor: starter.actor, uid: starter.lifecycleUid },
    ceiling: { ...lists, capabilities: withoutPersonal(capabilities) },
    revision,
  };
  const key = runGrantKey(who.actor);
  await (found === undefined
    ? ledger.create("auth", key, run)
    : fenced(deps).ledger.cas("auth", key, run, found.revision));
  return run;
}

/** Returns an active run, its starter's grant and its current permissions (`lists`), or throws `permission-denied`. */
export async function requireRun(ledger: LedgerStore, actor: string) {
  const run = (await readRun(ledger, actor))?.value;
  if (run?.state !== "active") throw runEnded();
  const { value: starter } = await requireDelegator(ledger, run.starter, CapabilityName.Run);
  const { ceiling } = run;
  const lists: RunCeiling = {
    allowSubscribe: intersectChannelLists(ceiling.allowSubscribe, starter.allowSubscribe),
    allowPublish: intersectChannelLists(ceiling.allowPublish, starter.allowPublish),
    // A stored ceiling can list a personal capability such as `any-target`, but no run may use one.
    capabilities: intersectCapabilities(withoutPersonal(ceiling.capabilities), starter.capabilities),
    role: ceiling.role === starter.role ? ceiling.role : undefined,
  };
  return { run, starter, lists };
}

export async function logInRun(deps: RunDeps, args: RunLoginArgs): Promise<RunLoginAnswer> {
  const { ledger, space, keys } = deps;
  const { runId, takeoverId, userKey, inboxNonce } = args;
  const admitted = await requireRun(ledger, runActor(runId));
  const { run } = admitted;
  const holder = { principal: principal(run.owner, run.actor), uid: run.uid };
  // Recording the credential ends with a compare-and-set on the gate, which fails if these rows have changed.
  const lifecycle = operationStore(ledger);
  const gate = await readGate(lifecycle, run.uid);
  if (gate === undefined) {
    lifecycle.expectAbsent("records", ledgerKey.head(holder.principal));
    lifecycle.expectAbsent("acl", ledgerKey.acl(holder.principal, run.uid));
    lifecycle.expectAbsent("auth", ledgerKey.cred(run.uid, userKey));
  }
  if (gate?.value.state !== "open") {
    await activate(lifecycle, activationRequestFor(deps, "enrol", holder.principal, run.uid), () => Promise.resolve());
  }
  const lifeSeconds = limitLifetime(CredentialLifetime.OneShot);
  const expires = Math.floor(deps.now() / 1000) + lifeSeconds;
  const scope = { space, holder, inboxNonce };
  // A `takeoverId` requests a credential for the run's journal. Without one, the run acts in the front account.
  const { jwt } =
    takeoverId === undefined
      ? await mintForFront({ ...deps, ledger: lifecycle }, scope, admitted, { userKey, expires })
      : await mintUser({
          ...signerFor(keys, "store"),
          profile: "run-journal",
          scope: { ...scope, runId },
          limits: UNLIMITED,
          userKey,
          expires,
        });
  await recordRootCredential(lifecycle, { ...holder, credentialId: userKey, expires });
  if ((await readRun(ledger, run.actor))?.value.state !== "active") throw runEnded();
  return { ...holder.principal, uid: run.uid, jwt, lifeSeconds };
}

/** The role is left out: it limits what the run's agents may hold, and the run itself takes no requests. */
async function mintForFront(
  deps: RunDeps,
  holderScope: HolderScope,
  { starter, lists: granted }: Awaited<ReturnType<typeof requireRun>>,
  key: { readonly userKey: string; readonly expires: number },
): Promise<{ readonly jwt: string }> {
  const { role: _, ...lists } = granted;
  const [{ commands }, ofServices] = await Promise.all([
    resolveCapabilities(deps.ledger, lists.capabilities),
    commandsOfActor(deps.ledger, starter),
    syncAcl(deps, holderScope, lists, starter.kind === "managed"),
  ]);
  const mint = (allowed: typeof commands) => {
    const scope = { ...holderScope, ...lists, commands: allowed, serves: false };
    return mintUser({ ...signerFor(deps.keys, "front"), profile: "agent", scope, limits: deps.limits(), ...key });
  };
  return mint([...commands, ...ofServices.filter(isPassedOn)]).catch((error: unknown) => {
    // The JWT is too large. The owner of a service must not be able to prevent a login.
    if (isCode(error, ErrorCode.ResourceExhausted)) return mint(commands);
    throw error;
  });
}

/** Other daemons check mediated reads and capabilities against this row. */
async function syncAcl(
  { ledger, now }: AuthorityDeps,
  { holder }: HolderScope,
  lists: RunCeiling,
  startedByAgent: boolean,
): Promise<void> {
  const key = ledgerKey.acl(holder.principal, holder.uid);
  const { allowSubscribe, capabilities } = lists;
  const credential = rootCredentialId(holder.uid, 1);
  const name = holder.principal.actor;
  const row: AclRow = { v: 1, name, allowSubscribe, capabilities, durables: false, credential, at: now() };
  if (startedByAgent) row.startedByAgent = true;
  const found = await readRow(ledger, "acl", key, AclRow);
  if (found === undefined) await ledger.create("acl", key, row);
  else if (canonicalDigest({ ...found.value, at: row.at }) !== canonicalDigest(row)) {
    await ledger.cas("acl", key, row, found.revision);
  }
}

export async function retireRun({ ledger }: AuthorityDeps, retire: Retirer, runId: string): Promise<void> {
  const found = await readRun(ledger, runActor(runId));
  if (found === undefined) return;
  const { value: run, revision } = found;
  if (run.state === "active") await ledger.cas("auth", runGrantKey(run.actor), { ...run, state: "revoked" }, revision);
  await retire(run);
}
