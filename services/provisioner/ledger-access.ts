/** How the provisioner reaches the ledger: directly in a static space, or through the auth service if users sign in. */
import { randomBytes } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { createConnectionCheck } from "../../shared/broker/cluster/principal-connections.ts";
import type { Connection } from "../../shared/broker/connection/connect.ts";
import { leaderLast, rowPage } from "../../shared/broker/storage/reads.ts";
import { createWriter } from "../../shared/broker/storage/write.ts";
import { brokerLedgerStore } from "../../shared/ledger/broker-store.ts";
import { daemonPrincipal } from "../../shared/ledger/lifecycle/daemon-lifecycle.ts";
import { expiryBarrier } from "../../shared/ledger/serving/barrier.ts";
import { settleObligation } from "../../shared/ledger/lifecycle/submissions.ts";
import type { GatePage } from "../../shared/ledger/serving/frozen-gates.ts";
import { recordLogin } from "../../shared/ledger/serving/login.ts";
import { servingLedger } from "../../shared/ledger/serving/serving.ts";
import type { ServingLedger } from "../../shared/ledger/serving/types.ts";
import { kvKey } from "../../shared/protocol/base/broker-subjects.ts";
import { badRequest } from "../../shared/protocol/base/errors.ts";
import { DERIVED_OWNER_TOKEN } from "../../shared/protocol/base/grammar.ts";
import { parseJson } from "../../shared/protocol/base/json.ts";
import { bucketStream, spaceNames } from "../../shared/protocol/base/names.ts";
import { endpointKey, type EndpointCredentialRow } from "../../shared/protocol/ledger/endpoint-rows.ts";
import { ledgerKey } from "../../shared/protocol/ledger/rows.ts";
import { daemonCalls, oneShotCalls } from "../../shared/service/calls.ts";
import { evictViaDelivery } from "../../shared/service/evictions.ts";
import type { DaemonLedger, Identity } from "../../shared/service/identity.ts";
import { issuedRecorder, localLedger, remoteLedger } from "../../shared/service/ledger.ts";
import type { SpaceScope } from "../../shared/service/scope.ts";
import { staticOwner } from "../../shared/trust/owner.ts";
import type { Authority, Serving } from "./context.ts";
import type { ProvisionerKeys } from "./keys.ts";
import { remoteServingLedger, requestCalloutJwt, requestServiceStep } from "./serving/remote-ledger.ts";
import { type LedgerStore, readRow } from "../../shared/ledger/store.ts";
import { recordKey } from "../../shared/protocol/ledger/record-kinds.ts";
import { RegistrationStatus } from "../../shared/protocol/ledger/service-rows.ts";

type LedgerAccess = {
  readonly ledger: DaemonLedger;
  /** Present only with direct access. */
  readonly authority?: Omit<Authority, "cleaner">;
  /** Adds the credentials that the trust program minted to the ledger. Does nothing if the auth service writes it. */
  readonly recordIssued: () => Promise<void>;
  /**
   * The ledger operations that register custom endpoints, unrelated to the Serving gateway. `front` is used to check
   * who is connected.
   */
  readonly serving: (front: Connection) => ServingLedger;
  readonly recordLogin: Serving["recordLogin"];
  readonly serviceStep?: Serving["serviceStep"];
  readonly ownerOf: Serving["ownerOf"];
};

const GATES_PER_PAGE = 500;

export function accessThroughAuth(scope: SpaceScope, identity: Identity): LedgerAccess {
  const call = oneShotCalls(scope, identity, "registrar");
  return {
    ledger: remoteLedger(scope, "user", call),
    recordIssued: () => Promise.resolve(),
    serving: () => remoteServingLedger(call),
    recordLogin: (login) => requestCalloutJwt(call, login),
    serviceStep: (args) => requestServiceStep(call, args),
    ownerOf: (text) => {
      if (DERIVED_OWNER_TOKEN.test(text)) return text;
      throw badRequest(
        `${JSON.stringify(text.slice(0, 80))} is not an owner token`,
        "use the one that cotal whoami shows",
      );
    },
  };
}

export async function directAccess(
  scope: SpaceScope,
  identity: Identity,
  keys: ProvisionerKeys,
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
    serving: (front) => {
      const call = daemonCalls(front, space, identity.me);
      const scan = createConnectionCheck(() => front.nc);
      return servingLedger({
        ledger,
        space,
        accountKey: keys.file.front,
        barrier: expiryBarrier({
          evictAndVerify: evictViaDelivery(() => call, scan),
          hasStopped: (credential) => hasStopped(ledger, credential),
          now: Date.now,
        }),
        gatePage: (cursor) => gatePage(nc, auth, cursor),
        now: Date.now,
        random: randomBytes,
      });
    },
    recordLogin: (login) => recordLogin(ledger, login, "direct").then(() => undefined),
    ownerOf: (text) => staticOwner(keys.ownerSecret, text),
  };
}

/** Whether the instance reported that it stopped. Only its own credential can report a status for its epoch. */
async function hasStopped(
  ledger: LedgerStore,
  { endpoint, lifecycleUid: instanceId, processEpoch }: EndpointCredentialRow,
): Promise<boolean> {
  const key = recordKey("svc", { endpoint, instanceId }, "status");
  const status = await readRow(ledger, "records", key, RegistrationStatus);
  return status?.value.epoch === processEpoch && status.value.state === "stopped";
}

async function gatePage(nc: NatsConnection, bucket: string, cursor: number | undefined): Promise<GatePage> {
  const { rows, ...rest } = await rowPage(nc, bucket, {
    filter: endpointKey.allGates,
    limit: GATES_PER_PAGE,
    via: "leader",
    ...(cursor === undefined ? {} : { cursor }),
  });
  return { ...rest, rows: rows.map(({ data, ...row }) => ({ ...row, value: parseJson(data) })) };
}
