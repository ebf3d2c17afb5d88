/**
 * The two connections on which the primary scans the ledger, one per bucket (§13.13): `ledger` scans the
 * `auth` bucket, and `records` the `records` bucket. They also show that the process is alive: its claim row
 * (`claim.ts`) names them, and another process may take over once both are gone.
 *
 * Invariants
 * 1. Both are opened before the claim is acquired, but scan nothing until the claim row names them.
 * 2. The claim row is reread before and after each scan, and before every operation of the primary. If it has
 *    changed, the scan result is discarded and this process steps down.
 * 3. Neither reconnects. A failure of one ends both.
 * 4. Repeated scan failures end both, so that a standby can take over. A corrupt row is not such a failure, because
 *    every process would read the same row.
 */
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { type Scanner, createScanner } from "../../../shared/core/broker/consumers/scanner.ts";
import { scanWithScanners } from "../../../shared/identity/server/scan.ts";
import type { LedgerStore, Row, ScannedBucket } from "../../../shared/identity/server/store.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { type ScannedStore, scannedStream, scannerConsumer } from "../../../shared/core/contract/names.ts";
import type { ConnectionTuple, PrimaryRow } from "../../../shared/identity/rows/actors.ts";
import { type ClaimConnections, ScansFailingError } from "./claim.ts";
import { tupleOf } from "./liveness.ts";
import { assertStillPrimary } from "./fence.ts";

export type ScannerConnection = {
  readonly connection: Connection;
  readonly userKey: string;
  /** Milliseconds until the credential is due for renewal. */
  readonly renewInMs: number;
};

export type ScannersDeps = {
  readonly space: string;
  /** Opens a connection with reconnection disabled. */
  readonly open: (store: ScannedStore) => Promise<ScannerConnection>;
  readonly readPrimaryRow: () => Promise<Row<PrimaryRow> | undefined>;
  /**
   * Scans without a consumer. A cluster may place a consumer on a dead server, and a replaced primary that is still
   * connected could delete its successor's.
   */
  readonly scanInCluster: LedgerStore["scan"];
};

export type Scanners = ClaimConnections & {
  readonly scan: LedgerStore["scan"];
  /** Checks with a leader read that the claim row is unchanged, and steps down if it is not. */
  readonly verifyClaim: () => Promise<boolean>;
};

const MAX_FAILED_SCANS = 3;
/** In a cluster, the claim can be lost while both connections stay open. */
const RECHECK_MS = 2000;

export async function openScanners(deps: ScannersDeps): Promise<Scanners> {
  const { space, open, readPrimaryRow } = deps;
  const ledger = await open("ledger");
  const records = await open("records").catch(async (error: unknown) => {
    await ledger.connection.close();
    throw error;
  });
  const connections = [ledger, records];
  const close = async (): Promise<void> => {
    await Promise.all(connections.map(({ connection }) => connection.close()));
  };
  const connectionIds = { ledger: connectionIdOf(ledger), records: connectionIdOf(records) };
  if (connectionIds.ledger === undefined || connectionIds.records === undefined) {
    await close();
    throw new CotalError(
      ErrorCode.Unavailable,
      "a scanner connection closed before this process could become the primary",
    );
  }

  let claimed: Row<PrimaryRow> | undefined;
  let isLost = false;
  const { promise: ended, resolve: end } = Promise.withResolvers<unknown>();
  const fail = (cause: unknown): void => {
    isLost = true;
    end(cause);
  };
  const watch = async (store: ScannedStore, { connection }: ScannerConnection): Promise<void> =>
    fail(new Error(`the ${store} scanner lost its connection`, { cause: await connection.closed }));
  void watch("ledger", ledger);
  void watch("records", records);

  const verifyClaim = async (): Promise<boolean> => {
    if (isLost) return false;
    const current = await readPrimaryRow();
    if (claimed !== undefined && current?.revision === claimed.revision) return !isLost;
    fail(new Error("another process has become the primary"));
    return false;
  };

  const isCluster = ledger.connection.nc.info?.cluster !== undefined;
  // A failed read proves nothing, and is repeated at the next interval.
  const recheckClaim = (): void => void verifyClaim().catch(() => undefined);
  let rechecking: NodeJS.Timeout | undefined;

  const scannerOf = ({ connection }: ScannerConnection, store: ScannedStore): Scanner =>
    createScanner(connection, { stream: scannedStream(space, store), consumer: scannerConsumer(space, store) });
  const scanners: Record<ScannedBucket, Scanner> = {
    auth: scannerOf(ledger, "ledger"),
    records: scannerOf(records, "records"),
  };
  const scan = isCluster ? deps.scanInCluster : scanWithScanners(scanners, space);
  return {
    ledger: connectionIds.ledger,
    records: connectionIds.records,
    begin: (row) => {
      claimed = row;
      if (isCluster) rechecking = setInterval(recheckClaim, RECHECK_MS).unref();
    },
    ended,
    renewInMs: Math.min(...connections.map(({ renewInMs }) => renewInMs)),
    close: async () => {
      isLost = true;
      clearInterval(rechecking);
      await close();
    },
    verifyClaim,
    scan: watchFailures(fail, async (request, pick) => {
      await assertStillPrimary(verifyClaim);
      const found = await scan(request, pick);
      await assertStillPrimary(verifyClaim);
      return found;
    }),
  };
}

/** Calls `giveUp` after consecutive failures on one bucket. Overlapping scans count once, as one outage fails them all. */
function watchFailures(giveUp: (cause: Error) => void, scan: LedgerStore["scan"]): LedgerStore["scan"] {
  const failures: Record<ScannedBucket, number> = { auth: 0, records: 0 };
  return async (request, pick) => {
    const { bucket } = request;
    const failuresBefore = failures[bucket];
    let rowWasRejected = false;
    try {
      const found = await scan(request, (key, row) => {
        try {
          return pick(key, row);
        } catch (error) {
          rowWasRejected = true;
          throw error;
        }
      });
      failures[bucket] = 0;
      return found;
    } catch (cause) {
      if (!rowWasRejected && failures[bucket] === failuresBefore) failures[bucket] += 1;
      if (failures[bucket] >= MAX_FAILED_SCANS) {
        giveUp(new ScansFailingError(`${MAX_FAILED_SCANS} ledger scans in a row failed`, { cause }));
      }
      throw cause;
    }
  };
}

const connectionIdOf = ({ connection, userKey }: ScannerConnection): ConnectionTuple | undefined =>
  tupleOf(connection.nc, userKey);
