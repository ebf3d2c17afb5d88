/**
 * The primary in the test process, on a space's real stores and without a claim, endpoint or edge. It always
 * is the primary and can crash at a chosen write.
 */
import { join } from "node:path";
import { readAuthKeys } from "../../../services/auth/keys.ts";
import { type AuthoritySource, createAuthorityDeps } from "../../../services/auth/authority-dependencies.ts";
import type { AuthorityDeps } from "../../../services/auth/authority/dependencies.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { type WriteCrashPoint, createWriter } from "../../../shared/core/broker/storage/write.ts";
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import { EVERYTHING, EXECUTOR } from "../../support/identity/authority-dependencies.ts";
import type { TestSpace } from "../../support/spaces/space.ts";

/** Inputs for the primary's dependencies. Lifecycle cleanup uses the same connection. */
export function storeSource(space: TestSpace, store: Connection, crashAt?: WriteCrashPoint): AuthoritySource {
  const { nc } = store;
  const writer = createWriter({ nc, crashAt });
  return {
    space: "main",
    store: { nc, inboxPrefix: store.inboxPrefix, maxPayload: 1_048_576 },
    ledger: brokerLedgerStore(nc, writer, "main"),
    writer,
    keys: readAuthKeys(join(space.state, "spaces", "{space}", "auth"), "main"),
    cleaner: () => Promise.resolve({ ...store, drain: () => Promise.resolve() }),
    isPrimary: () => true,
    verifyClaim: () => Promise.resolve(true),
    executor: () => EXECUTOR,
    calls: () => undefined,
    front: () => undefined,
    policy: "auto",
    defaults: EVERYTHING,
    actorsPerOwner: 1000,
    limits: () => ({ subs: 1000, payload: 262_144 }),
  };
}

/** One process's dependencies, with optional overrides and crash point. */
export function storeAuthorityDeps(
  space: TestSpace,
  store: Connection,
  crashAt?: WriteCrashPoint,
  over?: Partial<AuthorityDeps>,
): AuthorityDeps {
  return { ...createAuthorityDeps(storeSource(space, store, crashAt)), ...over };
}
