/**
 * Chooses the one manager instance that a bearer token with the view `manager-caller` may call (§10).
 *
 * A candidate belongs to the caller's owner (`own`) or to whoever runs the space (`host`).
 *
 * Invariants
 * 1. An instance is available if its three ledger rows agree: its gate is open, its registration (`spec`) has the
 *    revision and owner stored in the gate, and its status has the gate's epoch. Nothing checks that it responds.
 *    A manager daemon has no gate per instance, and instead needs an active lifecycle and the status `ready`.
 *    A remote manager has no status, and instead needs an authority in force and an unexpired credential.
 * 2. An owner who has a manager never falls back to the host's, even if their own is unavailable.
 * 3. A failed read throws. It is never treated as "no manager".
 */
import { readAuthority } from "../../../shared/identity/server/authorities.ts";
import { type LedgerStore, readRow } from "../../../shared/identity/server/store.ts";
import { readLogin } from "../../../shared/identity/server/instances/login.ts";
import { AUTHORITIES, isInForce } from "../../../shared/identity/rows/authorities.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import { type Principal, parseDotForm } from "../../../shared/core/contract/principals.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import {
  EndpointGateRow,
  InstanceSpec,
  InstanceState,
  endpointKey,
  instanceOfGate,
} from "../../../shared/identity/rows/endpoints.ts";

export type Manager = {
  readonly instanceId: string;
  readonly principal: Principal;
  readonly epoch: number;
  /** Why the instance cannot be selected. */
  readonly unavailableReason?: string;
  /** True for an environment's manager, which is selected only if the request names it. */
  readonly mustBeNamed?: boolean;
};

/** Reasons for a failed selection, used in responses and metrics. */
export const SelectionRefusal = {
  None: "no-manager",
  Ambiguous: "ambiguous-manager",
  NotLive: "manager-not-live",
  OwnUnavailable: "own-manager-unavailable",
} as const;
export type SelectionRefusal = (typeof SelectionRefusal)[keyof typeof SelectionRefusal];

export type Selection =
  | { readonly ok: true; readonly manager: Manager }
  | { readonly ok: false; readonly refusal: SelectionRefusal };

type ManagerDeps = {
  readonly ledger: LedgerStore;
  readonly now: () => number;
  /** True for the space's system owner, which owns the host's managers. */
  readonly isReservedOwner: (owner: string) => boolean;
  /** Default instance for users who do not request one (§10). Only the host can set it. */
  readonly localManager?: string | undefined;
};

const endpoint = EndpointName.Manager;

/** Reads an instance of any owner. Returns `undefined` if there is none. */
async function readManager(deps: ManagerDeps, instanceId: string): Promise<Manager | undefined> {
  const { ledger, isReservedOwner } = deps;
  const [gate, spec, status] = await Promise.all([
    readRow(ledger, "auth", endpointKey.gate(endpoint, instanceId), EndpointGateRow),
    readRow(ledger, "records", endpointKey.spec(endpoint, instanceId), InstanceSpec),
    readRow(ledger, "records", endpointKey.status(endpoint, instanceId), InstanceState),
  ]);
  if (gate === undefined && spec !== undefined && isReservedOwner(spec.value.owner)) {
    const daemon = { owner: spec.value.owner, actor: endpoint };
    const isReady = status?.value.state === "ready" && (await readHead(ledger, daemon))?.value.state === "active";
    return isReady ? { instanceId, principal: daemon, epoch: status.value.epoch } : undefined;
  }
  const principal = parseDotForm(gate?.value.principal ?? "");
  if (gate === undefined || principal === undefined) return undefined;
  const { state, registrationRevision, processEpoch: epoch } = gate.value;
  if (gate.value.authorityFamily !== undefined) return readRemote(deps, { instanceId, principal, epoch }, state);
  const faults = [
    [state !== "open", `its issuance gate is ${state}`],
    [spec === undefined || spec.revision !== registrationRevision, "its registration does not match its gate"],
    [spec?.value.endpoint !== endpoint || spec.value.owner !== principal.owner, "its registration names another owner"],
    [status?.value.epoch !== epoch, "its status is from a different epoch than its gate"],
  ] as const;
  const [, unavailableReason] = faults.find(([applies]) => applies) ?? [];
  return { instanceId, principal, epoch, ...(unavailableReason === undefined ? {} : { unavailableReason }) };
}

/** A manager that was removed, or whose authority has expired, no longer counts as its owner's. */
async function readRemote(
  { ledger, now }: ManagerDeps,
  found: Manager,
  gateState: EndpointGateRow["state"],
): Promise<Manager | undefined> {
  const authority = (await readAuthority(ledger, found.instanceId))?.value;
  if (authority?.owner !== found.principal.owner || !isInForce(authority, now())) return undefined;
  const { agents } = AUTHORITIES[authority.family];
  if (agents === "none") return undefined;
  const manager = { ...found, mustBeNamed: agents === "one" };
  if (gateState !== "open") return { ...manager, unavailableReason: `its issuance gate is ${gateState}` };
  const login = (await readLogin(ledger, found.instanceId))?.value;
  const isCurrent = login?.epoch === found.epoch && now() < login.expires * 1000;
  return isCurrent ? manager : { ...manager, unavailableReason: "it has no current credential" };
}

async function managersFor(deps: ManagerDeps, owner: string): Promise<{ own: Manager[]; host: Manager[] }> {
  const [gates, specs] = await Promise.all([
    deps.ledger.keys("auth", endpointKey.gatesOf(endpoint)),
    deps.ledger.keys("records", endpointKey.spec(endpoint, "*")),
  ]);
  const found = [...gates.map((key) => instanceOfGate(endpoint, key)), ...specs.map((key) => key.split(".").at(-2))];
  const ids = [...new Set(found)].filter((id) => id !== undefined);
  const all = (await Promise.all(ids.map((id) => readManager(deps, id)))).filter((manager) => manager !== undefined);
  return {
    own: all.filter(({ principal }) => principal.owner === owner),
    host: all.filter(({ principal }) => deps.isReservedOwner(principal.owner)),
  };
}

/** Lists the owner's managers, including unavailable ones. */
export async function ownManagers(deps: ManagerDeps, owner: string): Promise<readonly Manager[]> {
  return (await managersFor(deps, owner)).own;
}

/** Checks that the owner may use this instance now. Runs on selection and on every connect. */
export async function checkManager(deps: ManagerDeps, owner: string, instanceId: string): Promise<Selection> {
  const found = await readManager(deps, instanceId);
  const usable =
    found?.unavailableReason === undefined &&
    found !== undefined &&
    (found.principal.owner === owner || deps.isReservedOwner(found.principal.owner));
  return usable ? { ok: true, manager: found } : { ok: false, refusal: SelectionRefusal.NotLive };
}

/** Selects the requested instance, else the host's default (for users only), else the only available candidate. */
export async function selectManager(
  deps: ManagerDeps,
  owner: string,
  request: { readonly pinned?: string | undefined; readonly person: boolean },
): Promise<Selection> {
  if (request.pinned !== undefined) return checkManager(deps, owner, request.pinned);
  if (request.person && deps.localManager !== undefined) return checkManager(deps, owner, deps.localManager);
  const { own: owned, host } = await managersFor(deps, owner);
  const own = owned.filter(({ mustBeNamed }) => mustBeNamed !== true);
  const candidates = own.length > 0 ? own : host;
  const available = candidates.filter(({ unavailableReason }) => unavailableReason === undefined);
  const [only] = available;
  if (available.length > 1) return { ok: false, refusal: SelectionRefusal.Ambiguous };
  if (only !== undefined) return { ok: true, manager: only };
  return { ok: false, refusal: own.length > 0 ? SelectionRefusal.OwnUnavailable : SelectionRefusal.None };
}

/** Whether this instance and epoch of a manager, remote or not, may serve the owner's attach sessions. */
export async function mayServeSessions(
  deps: ManagerDeps,
  owner: string,
  { instanceId, epoch }: Pick<Manager, "instanceId" | "epoch">,
): Promise<boolean> {
  const remote = (await readAuthority(deps.ledger, instanceId))?.value;
  if (remote?.endpoint === endpoint) {
    const gate = await readRow(deps.ledger, "auth", endpointKey.gate(remote.endpoint, instanceId), EndpointGateRow);
    return remote.owner === owner && gate?.value.state === "open" && gate.value.processEpoch === epoch;
  }
  const found = await checkManager(deps, owner, instanceId);
  return found.ok && found.manager.epoch === epoch;
}
