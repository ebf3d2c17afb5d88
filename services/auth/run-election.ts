/**
 * Enters this process in the election of a space's primary (`authority/claim.ts`). The winner holds the "claim", a
 * KV row. While it holds that row, it serves the `auth` endpoint, cleans up expired rows, finishes interrupted
 * retirements and monitors inboxes.
 *
 * Invariants
 * 1. Ledger scans run on two dedicated connections, the scanners, which are usable only while the claim is held.
 * 2. Only the winner serves the `auth` endpoint, after recording the credentials that the trust program has minted.
 * 3. Each time the claim is acquired, the endpoint gets a new epoch and connection, so that clients can tell that this
 *    process has replaced the previous one (§13.2).
 * 4. Each accepted client connection leaves an evidence row. If one is corrupt, this process leaves the election,
 *    because something else may be writing the ledger.
 */
import { randomBytes } from "node:crypto";
import { nowSeconds } from "../../shared/core/keys/lifetimes.ts";
import { beginNextEpoch } from "../../shared/identity/server/lifecycle/epoch.ts";
import { type DaemonLedger, type Identity } from "../../shared/daemon/identity.ts";
import { RECONNECT_FOREVER, type SpaceScope } from "../../shared/daemon/scope.ts";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import type { Writer } from "../../shared/core/broker/storage/write.ts";
import { serveAndRegister } from "../../shared/daemon/endpoint.ts";
import { type LedgerStore, readRow } from "../../shared/identity/server/store.ts";
import type { ScannedStore } from "../../shared/core/contract/names.ts";
import { generateLifecycleUid } from "../../shared/core/contract/principals.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/grammar.ts";
import { PrimaryRow, actorKey } from "../../shared/identity/rows/actors.ts";
import type { HandlerTable } from "../../shared/endpoints/server/serve.ts";
import { authLane } from "./managed/commands.ts";
import type { ChatDeps } from "./authority/chat/dependencies.ts";
import { type SweepEvent, createChatSweep, startChatSweep } from "./authority/chat/sweep.ts";
import { type Claim, type ClaimState, type PrimaryTasks, maintainClaim } from "./authority/claim.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { watchReturnedMessages } from "../../shared/daemon/returned-messages/watch.ts";
import { createEvidenceStore } from "./authority/evidence.ts";
import { assertJetStreamMembers, connectionLiveness } from "./authority/liveness.ts";
import { type ResumeEvent, startResumingRetirements } from "./authority/operations.ts";
import { notPrimary } from "./authority/dependencies.ts";
import { type PruneDeps, checkEvidence, startEvidencePruning } from "./authority/prune-natkeys.ts";
import { type ScannerConnection, type Scanners, openScanners } from "./authority/scanners.ts";
import type { EvidenceTelemetry } from "./telemetry/evidence.ts";
import { migrate } from "../../shared/daemon/migrations/migrate.ts";
import { LEDGER_MIGRATIONS, ledgerVersion } from "./migrations/list.ts";
import { fenced } from "./authority/fence.ts";
import { scanWithLeaderReads } from "../../shared/identity/server/scan.ts";
import { type MonitorOptions, startInboxMonitor } from "./inboxes/start.ts";

export type ElectionOptions = {
  /** Reports on the pruning of evidence rows. Its `onFence` is called for a corrupt row (invariant 4). */
  readonly evidence: EvidenceTelemetry;
  readonly chat: { readonly onSweep: (event: SweepEvent) => void };
  readonly onElection: (state: ClaimState) => void;
  /** Reports on retirements that another process left unfinished. */
  readonly onResume: (event: ResumeEvent) => void;
};

/** `current` throws unless this process holds the claim. */
export type HeldScanners = {
  readonly current: () => Scanners;
  readonly verifyClaim: () => Promise<boolean>;
  readonly set: (held: Scanners | undefined) => void;
};

export function heldScanners(): HeldScanners {
  let scanners: Scanners | undefined;
  return {
    current: () => {
      if (scanners === undefined) throw notPrimary();
      return scanners;
    },
    verifyClaim: async () => (await scanners?.verifyClaim()) ?? false,
    set: (held) => {
      scanners = held;
    },
  };
}

type ElectionDeps = {
  readonly scope: SpaceScope;
  readonly identity: Identity;
  readonly store: Connection;
  readonly ledger: LedgerStore;
  readonly writer: Writer;
  readonly scanners: HeldScanners;
  readonly daemonLedger: DaemonLedger;
  readonly chatDeps: ChatDeps;
  readonly handlers: HandlerTable;
  readonly inboxMonitor: MonitorOptions;
  /** Records the credentials that the trust program has minted. */
  readonly recordIssued: () => Promise<void>;
};

/** Starts competing for the claim. Resolves without waiting to acquire it. */
export async function runElection(options: ElectionOptions, deps: ElectionDeps): Promise<Claim> {
  const { space } = deps.scope;
  const { store, ledger, scanners } = deps;
  const evidence = createEvidenceStore(store.nc, deps.writer, space);
  await checkEvidence({ space, evidence, now: Date.now });
  const pruneDeps: PruneDeps = {
    space,
    evidence,
    isPrimary: () => claim.held(),
    now: Date.now,
    random: randomBytes,
    onEvent: options.evidence.onPrune,
    onBadRow: (cause) => {
      options.evidence.onFence(cause);
      void claim.stop();
    },
  };
  const claim = maintainClaim({
    claimId: generateLifecycleUid(randomBytes),
    ledger,
    isConnected: store.isUp,
    connectionLiveness: (tuple) => connectionLiveness(store, tuple),
    // Runs before the claim is written, because the claim stores the scanners' connection IDs. `begin` runs if we win.
    openConnections: async () => {
      const opened = await openScanners({
        space,
        open: (scans) => connectScanner(deps, scans),
        readPrimaryRow: () => readRow(ledger, "auth", actorKey.primary, PrimaryRow),
        scanInCluster: scanWithLeaderReads(store.nc, space),
      });
      await assertJetStreamMembers(store, [opened.ledger, opened.records]).catch(async (error: unknown) => {
        await opened.close();
        throw error;
      });
      return {
        ...opened,
        begin: (claimed) => {
          opened.begin(claimed);
          scanners.set(opened);
        },
        close: async () => {
          scanners.set(undefined);
          await opened.close();
        },
      };
    },
    onState: options.onElection,
    whileHeld: async () => {
      await deps.recordIssued();
      const primaryDeps = fenced(deps.chatDeps);
      await migrate(ledgerVersion(primaryDeps), LEDGER_MIGRATIONS, primaryDeps, deps.scope.log);
      return startPrimaryTasks(options, deps, pruneDeps);
    },
    now: Date.now,
  });
  return claim;
}

async function startPrimaryTasks(
  options: ElectionOptions,
  deps: ElectionDeps,
  pruneDeps: PruneDeps,
): Promise<PrimaryTasks> {
  const { chatDeps } = deps;
  const served = await serve(deps);
  const sweeper = startChatSweep(createChatSweep(chatDeps, options.chat.onSweep));
  const pruner = startEvidencePruning(pruneDeps);
  const resumer = startResumingRetirements(chatDeps, options.onResume);
  const inboxMonitor = startInboxMonitor(deps.inboxMonitor);
  const stopping = new AbortController();
  const { scope, store } = deps;
  const snapshots = bucketOf({ store: store.nc, space: scope.space }, "auth");
  const ledger = { stream: snapshots.stream, snapshots, snapshotKey: (range: number) => `stage.sequences.${range}` };
  watchReturnedMessages(store.nc, [ledger], scope.log, stopping.signal);
  return {
    ended: served.ended,
    stop: async () => {
      stopping.abort();
      await Promise.all([served.stop(), sweeper.stop(), pruner.stop(), resumer.stop(), inboxMonitor.stop()]);
    },
  };
}

/** A scanner never reconnects: the claim stores its connection ID, which others use to check that we are alive. */
async function connectScanner(
  { scope, identity, daemonLedger }: ElectionDeps,
  scans: ScannedStore,
): Promise<ScannerConnection> {
  const user = scope.users.of(scope.space, `scan-${scans}`);
  const credential = await identity.mint("ledger-scanner", { ...identity.store, user }, { scans });
  const expires = credential.expires();
  await daemonLedger.record({ ...credential, expires });
  const connection = await scope.connectForTask(`primary ${scans}`, credential, { kind: "single", attempts: 1 });
  return { connection, userKey: credential.userKey, renewInMs: ((expires - nowSeconds()) * 1000) / 2 };
}

/** Serves the endpoint at a new epoch, over a new connection (invariant 3). */
async function serve({ scope, identity, chatDeps, daemonLedger, handlers }: ElectionDeps): Promise<PrimaryTasks> {
  // If a replaced primary began a later epoch, callers would reject its successor's replies.
  const { ledger } = fenced(chatDeps);
  const { me } = identity;
  const incarnation = { instanceId: me.uid, epoch: await beginNextEpoch(ledger, me.principal, me.uid) };
  const user = scope.users.of(scope.space, "serving");
  const credential = await identity.mint("auth-server", { ...identity.front, user }, incarnation);
  await daemonLedger.record({ ...credential, expires: credential.expires() });
  const front = await scope.connectForTask("serving", credential, RECONNECT_FOREVER);
  try {
    const served = await serveAndRegister(
      scope,
      { me, incarnation, front },
      { endpoint: EndpointName.Auth, handlers, lane: authLane },
    );
    const stop = async (): Promise<void> => {
      try {
        await served.stop();
      } finally {
        await front.drain();
      }
    };
    return { ended: front.closed, stop };
  } catch (error) {
    await front.close();
    throw error;
  }
}
