/** How the provisioner reaches the ledger: directly in a static space, or through the auth service if users sign in. */
import { randomBytes } from "node:crypto";
import { Bucket } from "../../../shared/core/broker/storage/bucket.ts";
import { createConnectionCheck } from "../../../shared/core/broker/cluster/principal-connections.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { leaderLast } from "../../../shared/core/broker/storage/reads.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import { daemonPrincipal } from "../../../shared/identity/server/lifecycle/daemon-lifecycle.ts";
import { expiryBarrier } from "../../../shared/identity/server/instances/barrier.ts";
import { settleObligation } from "../../../shared/actions/server/submissions.ts";
import type { GatePage } from "../../../shared/identity/server/instances/frozen-gates.ts";
import { recordLogin } from "../../../shared/identity/server/instances/login.ts";
import { registrationLedger } from "../../../shared/identity/server/instances/registration.ts";
import type { RegistrationLedger } from "../../../shared/identity/server/instances/types.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { DERIVED_OWNER_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { bucketStream, spaceNames } from "../../../shared/core/contract/names.ts";
import { endpointKey, type EndpointCredentialRow } from "../../../shared/identity/rows/endpoints.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { daemonCalls, oneShotCalls } from "../../../shared/daemon/calls.ts";
import { evictViaDelivery } from "../../../shared/daemon/evictions.ts";
import type { DaemonLedger, Identity } from "../../../shared/daemon/identity.ts";
import { issuedRecorder, localLedger, remoteLedger } from "../../../shared/daemon/ledger.ts";
import type { SpaceScope } from "../../../shared/daemon/scope.ts";
import { staticOwner } from "../../../shared/identity/keys/owner.ts";
import type { Authority, Registration } from "../context.ts";
import type { ProvisionerKeys } from "../keys.ts";
import { remoteRegistrationLedger, recordInstanceLogin, requestServiceStep } from "../endpoints/remote-ledger.ts";
import { type LedgerStore, readRow } from "../../../shared/identity/server/store.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { RegistrationStatus } from "../../../shared/endpoints/rows/instances.ts";

type LedgerAccess = {
  readonly ledger: DaemonLedger;
  /** Present only with direct access. */
  readonly authority?: Omit<Authority, "cleaner" | "endConnections">;
  /** Adds the credentials that the trust program minted to the ledger. Does nothing if the auth service writes it. */
  readonly recordIssued: () => Promise<void>;
  /**
   * The ledger operations that register custom endpoints. `front` is used to check
   * who is connected.
   */
  readonly registration: (front: Connection) => RegistrationLedger;
  readonly recordLogin: Registration["recordLogin"];
  readonly serviceStep?: Registration["serviceStep"];
  readonly ownerOf: Registration["ownerOf"];
};

const GATES_PER_PAGE = 500;

export function accessThroughAuth(scope: SpaceScope, identity: Identity): LedgerAccess {
  const call = oneShotCalls(scope, identity, "registrar");
  return {
    ledger: remoteLedger(scope, "user", call),
    recordIssued: () => Promise.resolve(),
    registration: () => remoteRegistrationLedger(call),
    recordLogin: (login) => recordInstanceLogin(call, login),
    serviceStep: (args) => requestServiceStep(call, args),
    ownerOf: (text) => {
      if (DERIVED_OWNER_TOKEN.test(text)) return text;
      throw badRequest(
        `${JSON.stringify(keepStart(text, 80))} is not an owner token`,
        "use the one that cotal whoami shows",
      );
    },
  };
}

export async function directAccess(
  scope: SpaceScope,
  identity: Identity,
  keys: ProvisionerKeys,
  isStrict: boolean,
): Promise<LedgerAccess> {
  const { space } = scope;
  const holder = { principal: daemonPrincipal(keys.ownerSecret, space, "ledger"), uid: keys.ledgerUid };
  const user = { ...identity.store, holder, user: scope.users.of(space, "ledger") };
  const { nc } = await scope.connect("ledger", await identity.credential("ledger", user, {}));
  const { auth } = spaceNames(space).bucket;
  const writer = createWriter({ nc });
  const ledger = brokerLedgerStore(nc, writer, space);
  return {
    ledger: localLedger(ledger, identity.me, holder),
    authority: {
      keys,
      ledger,
      settleObligation: settleObligation(ledger, { store: nc, writer, space }),
      gate: (uid) => leaderLast(nc, bucketStream(auth), kvKey(auth, ledgerKey.gate(uid))),
    },
    recordIssued: issuedRecorder(scope, ledger),
    registration: (front) => {
      const call = daemonCalls(front, space, identity.me);
      const scan = createConnectionCheck(() => front.nc);
      return registrationLedger({
        ledger,
        space,
        accountKey: keys.file.front,
        barrier: expiryBarrier({
          evictAndVerify: evictViaDelivery(() => call, scan),
          staysOut: (credential) => staysOut(ledger, credential, isStrict),
          now: Date.now,
        }),
        gatePage: (cursor) => gatePage(new Bucket(nc, auth), cursor),
        now: Date.now,
        random: randomBytes,
      });
    },
    recordLogin: (login) => recordLogin(ledger, login, "direct").then(() => undefined),
    ownerOf: (text) => staticOwner(keys.ownerSecret, text),
  };
}

/**
 * Whether the instance reported that it stopped, or that it confirms its epoch on every connection. Only its own
 * credential can report a status for its epoch. Strict mode does not rely on the second report.
 */
async function staysOut(
  ledger: LedgerStore,
  { endpoint, lifecycleUid: instanceId, processEpoch }: EndpointCredentialRow,
  isStrict: boolean,
): Promise<boolean> {
  const key = recordKey("svc", { endpoint, instanceId }, "status");
  const status = (await readRow(ledger, "records", key, RegistrationStatus))?.value;
  if (status === undefined || status.epoch < processEpoch) return false;
  // A later epoch is stored only after the barrier has passed, here by a takeover that was then interrupted.
  return status.epoch > processEpoch || status.state === "stopped" || (!isStrict && status.confirmsEpoch === true);
}

async function gatePage(auth: Bucket, cursor: number | undefined): Promise<GatePage> {
  const request = { filter: endpointKey.allGates, limit: GATES_PER_PAGE, via: "leader", cursor } as const;
  const { rows, ...rest } = await auth.page(request);
  return { ...rest, rows: rows.map(({ data, ...row }) => ({ ...row, value: parseJson(data) })) };
}
