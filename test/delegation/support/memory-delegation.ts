/** The auth service's sessions and handles on an in-memory ledger, with three actors and a manager. */
import type { DelegationDeps } from "../../../services/auth/delegation/dependencies.ts";
import { createAuthority } from "../../../services/auth/authority/authority.ts";
import type { LedgerBucket, LedgerStore } from "../../../shared/identity/server/store.ts";
import { ECHO } from "./handle-grants.ts";
import { memoryLedger } from "../../support/identity/memory-ledger.ts";
import {
  EVERYTHING,
  OWNER,
  SIGN_IN,
  SYSTEM,
  memoryAuthorityDeps,
} from "../../support/identity/authority-dependencies.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

export const MANAGER_INSTANCE = "m".repeat(26);

export async function memoryDelegation() {
  const ledger = memoryLedger();
  const clock = { now: Date.now() };
  const depsOn = (store: LedgerStore): DelegationDeps => ({
    ...memoryAuthorityDeps(store, { now: () => clock.now }),
    maxHandleSeconds: 30 * 86_400,
    sentinel: (_holder, userKey) => userKey,
    writeSession: (row, revision = 0) =>
      store.cas("sessions" as LedgerBucket, `session.${row.sessionId}`, row, revision),
  });
  const deps = depsOn(ledger.store());
  const authority = createAuthority({ ...deps, isReservedOwner: () => false });
  const enrol = async (actor: string, capabilities: string[] = [], owner = OWNER): Promise<Caller> => {
    const principal = { owner, actor };
    const row = await authority.grant({ ...principal, ...EVERYTHING, name: actor, kind: "interactive", capabilities });
    await authority.enrol(principal, SIGN_IN);
    return { principal, uid: row.lifecycleUid };
  };
  const startManager = (epoch: number): void =>
    ledger.put("records", `svc.manager.${MANAGER_INSTANCE}.status`, { epoch, state: "ready" });
  startManager(1);
  ledger.put("records", `svc.manager.${MANAGER_INSTANCE}.spec`, { endpoint: "manager", owner: SYSTEM });
  ledger.put("records", "govern.com_example_echo", {
    v: 1,
    endpoint: ECHO,
    bindings: [],
    clusters: [],
    commands: [
      { command: "say" },
      { command: "shout" },
      { command: "stop", modes: ["self", "owner", "child", "handle"] },
    ],
    registration: { opId: "op", instanceId: MANAGER_INSTANCE, specDigest: `sha256:${"0".repeat(64)}` },
  });
  const [alice, bob, carol, manager] = await Promise.all([
    enrol("alice", [ECHO]),
    enrol("bob"),
    enrol("carol"),
    enrol("manager", [], SYSTEM),
  ]);
  return { ledger, clock, deps, depsOn, authority, enrol, startManager, alice, bob, carol, manager };
}
