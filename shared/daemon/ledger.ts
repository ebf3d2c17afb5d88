/**
 * Records a service's credentials (§13.1). Each space has one ledger writer for them: the auth service if users
 * sign in, otherwise the provisioner. Services other than these two hold no connection that could write the ledger.
 */
import type { Connection } from "../core/broker/connection/connect.ts";
import type { BuiltProfile } from "../profiles/matrix.ts";
import { createBootstrapRecorder } from "../identity/server/credentials/bootstrap.ts";
import { recordRootCredential } from "../identity/server/credentials/record.ts";
import { createKeyedQueue } from "../core/async/keyed-queue.ts";
import { type Holder, activateSelf } from "../identity/server/lifecycle/daemon-lifecycle.ts";
import { beginNextEpoch } from "../identity/server/lifecycle/epoch.ts";
import type { LedgerStore } from "../identity/server/store.ts";
import { DaemonEnterAnswer } from "../identity/contract/shapes.ts";
import { CotalError, ErrorCode, isUnreachable } from "../core/contract/errors.ts";
import { EndpointName } from "../endpoints/contract/wire/names.ts";
import { keyFolder } from "../identity/keys/daemon-folder.ts";
import { DAEMONS } from "../identity/keys/daemons.ts";
import { readIssuedList } from "../identity/keys/issued.ts";
import { type SigningKey, newKey } from "../core/keys/keys.ts";
import type { OneShotCall } from "./calls.ts";
import { type DaemonLedger, type Identity, type LedgerEntry, type ProfileArgs } from "./identity.ts";
import type { Reconnect, SpaceScope } from "./scope.ts";
import { type Wait, waitFor } from "./wait.ts";
import { CredentialLifetime, nowSeconds } from "../core/keys/lifetimes.ts";
import type { AuthCommand, ProvisionerCommand } from "../endpoints/client/builtin-digests.ts";

const DEADLINE_MS = 5_000;

export const LEDGER_WRITERS = {
  user: { endpoint: EndpointName.Auth, command: "daemon-enter" satisfies AuthCommand },
  static: { endpoint: EndpointName.Provisioner, command: "daemon-enter" satisfies ProvisionerCommand },
} as const;

export const ledgerWriterWait = (mode: keyof typeof LEDGER_WRITERS): Wait => ({
  problem: `the ${DAEMONS[LEDGER_WRITERS[mode].endpoint].title} of this space does not answer`,
  next: "start it, because it writes the ledger; this is retried automatically",
  retryIf: isUnreachable,
});

/**
 * Writes the ledger directly, for the daemon that is the ledger writer. That daemon has two identities: `me` is its
 * own, and `writer` is the one that its ledger connection uses.
 */
export function localLedger(store: LedgerStore, me: Holder, writer: Holder): DaemonLedger {
  const record: DaemonLedger["record"] = ({ holder, userKey, expires }) =>
    recordRootCredential(store, { ...holder, credentialId: userKey, expires });
  return {
    record,
    begin: async (entries) => {
      await activateSelf(store, me);
      await activateSelf(store, writer);
      const epoch = await beginNextEpoch(store, me.principal, me.uid);
      for (const entry of entries) await record(entry);
      return epoch;
    },
  };
}

/** Records credentials by calling the ledger writer. `begin` waits for it to start, and returns our new epoch. */
export function remoteLedger(scope: SpaceScope, mode: keyof typeof LEDGER_WRITERS, call: OneShotCall): DaemonLedger {
  const { endpoint, command } = LEDGER_WRITERS[mode];
  const { title } = DAEMONS[endpoint];
  const request = async (begin: boolean, entries: readonly LedgerEntry[], deadlineMs = DEADLINE_MS) => {
    const credentials = entries.map(({ userKey, expires }) => ({ credentialId: userKey, expires }));
    return DaemonEnterAnswer.parse(await call(endpoint, command, { begin, credentials }, deadlineMs));
  };
  return {
    record: async (entry) => {
      await request(false, [entry]);
    },
    begin: async (entries) => {
      const { epoch } = await waitFor(scope, ledgerWriterWait(mode), (deadlineMs) =>
        request(true, entries, deadlineMs),
      );
      if (epoch !== undefined) return epoch;
      throw new CotalError(ErrorCode.Internal, `the ${title} returned no epoch`, { next: "check its version" });
    },
  };
}

/**
 * Returns a function that adds the trust program's newly minted credentials, listed in `issued.json`, to the ledger.
 */
export function issuedRecorder({ daemon, keysPattern, space, log }: SpaceScope, store: LedgerStore) {
  const record = createBootstrapRecorder(store, nowSeconds);
  return async (): Promise<void> => {
    for (const skipped of await record(() => readIssuedList(keyFolder(daemon, keysPattern, space)))) {
      log.warn("Could not record a credential in the ledger", skipped);
    }
  };
}

/** Opens a store connection with a recorded, short-lived credential for one privileged task. The caller closes it. */
export type TaskConnector = <Name extends BuiltProfile>(
  name: string,
  profile: Name,
  args: ProfileArgs<Name>,
) => Promise<Connection>;

export function taskConnector(
  scope: SpaceScope,
  { mint, store }: Pick<Identity, "mint" | "store">,
  ledger: DaemonLedger,
  reconnect?: Reconnect,
): TaskConnector {
  // One key, and so one ledger row, per kind of task. Writes to that row are queued to avoid compare-and-set conflicts.
  const users = new Map<string, SigningKey>();
  const enqueue = createKeyedQueue();
  return async (name, profile, args) => {
    const user = users.get(name) ?? newKey("user");
    users.set(name, user);
    const credential = await mint(profile, { ...store, user }, args, CredentialLifetime.OneShot);
    await enqueue(name, () => ledger.record({ ...credential, expires: credential.expires() }));
    return scope.connectForTask(name, credential, reconnect);
  };
}
