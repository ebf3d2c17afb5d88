/** Decides whether an endpoint instance may serve sessions now (§13.6). */
import { SERVE_CAPABILITY } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import type { CallingInstance } from "../../../shared/endpoints/contract/records.ts";
import { EndpointGateRow, endpointKey } from "../../../shared/identity/rows/endpoints.ts";
import { isOpenFor, readLogin } from "../../../shared/identity/server/instances/login.ts";
import { readRow } from "../../../shared/identity/server/store.ts";
import { readActor } from "./actor-reads.ts";
import type { AuthorityDeps } from "./dependencies.ts";
import { mayServeSessions } from "./managers.ts";

type HostDeps = Pick<AuthorityDeps, "ledger" | "isReservedOwner" | "now">;

/** A manager serves only some owners. A custom endpoint chooses its holders itself. */
export async function mayServeSession(
  deps: HostDeps,
  holderOwner: string,
  instance: CallingInstance,
): Promise<boolean> {
  if (instance.endpoint === EndpointName.Manager) return mayServeSessions(deps, holderOwner, instance);
  return (await sessionHostOf(deps, instance)) !== undefined;
}

/**
 * Returns the lifecycle UID of the actor that hosts this epoch of a custom endpoint's instance. Returns `undefined` if
 * the instance was replaced, its credential was not renewed, or its host has lost the capability `serve`.
 */
export async function sessionHostOf(
  { ledger, now }: HostDeps,
  { endpoint, instanceId, epoch }: CallingInstance,
): Promise<string | undefined> {
  const [gate, loginRow] = await Promise.all([
    readRow(ledger, "auth", endpointKey.gate(endpoint, instanceId), EndpointGateRow),
    readLogin(ledger, instanceId),
  ]);
  const login = loginRow?.value;
  if (login?.endpoint !== endpoint || login.epoch !== epoch || login.expires * 1000 <= now()) return undefined;
  // §13.1 forbids sessions with a user-owned service, and a remote manager has its own rules.
  if (!isOpenFor(gate?.value, login) || gate.value.authorityFamily !== undefined) return undefined;
  const host = (await readActor(ledger, login.host))?.value;
  const isCurrent = host?.state === "active" && host.lifecycleUid === login.host.uid;
  return isCurrent && host.capabilities.includes(SERVE_CAPABILITY) ? login.host.uid : undefined;
}
