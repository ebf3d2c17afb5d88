/** A run that this host has claimed: its records, and its journal and connection, which open on first use. */
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { createGoals } from "../../../shared/actions/client/goals.ts";
import { createSessionGoals } from "../../../shared/actions/client/session-goals.ts";
import type { Goals } from "../../../shared/actions/client/types.ts";
import { pooledRandom } from "../../../shared/core/random.ts";
import { addBuiltinEndpoint } from "../../../shared/endpoints/client/builtin-digests.ts";
import { type Call, callOn } from "../../../shared/endpoints/client/caller.ts";
import { type EndpointClient, createEndpointClient } from "../../../shared/endpoints/client/endpoint-client.ts";
import { type RecoveringTransport, createRecoveringTransport } from "../../../shared/endpoints/client/recovery.ts";
import { watchDenials } from "../../../shared/core/broker/connection/denials.ts";
import { CUSTOM_SPAWN_CLUSTER, MANAGER_CLUSTER } from "../../../shared/agents/contract/manager.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { createValidators } from "../../../shared/endpoints/contract/schema/validators.ts";
import { type JournalEntry, isInside, keyOf } from "../../../shared/workflows/language/index.ts";
import { type Admission, RunSpec, RunStatus, runRecordKey } from "../../../shared/workflows/rows/records.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import { ADDED_CLUSTERS } from "../../../shared/application/contract.ts";
import type { HostContext } from "../context.ts";
import { type JournalWriter, takeOverJournal } from "../store/journal-writer.ts";
import { type CreatedRun, type StoredProgram, readProgram } from "../store/programs.ts";
import { readAdmission } from "./admission.ts";
import { createRunAccess } from "./run-access.ts";

/** Acts in the space as the run. */
export type RunClient = {
  readonly connection: Connection;
  readonly call: Call;
  readonly endpoints: EndpointClient;
  readonly recover: RecoveringTransport["recover"];
  readonly goalsAt: (endpoint: string) => Goals;
};

export type LoadedRun = {
  readonly host: HostContext;
  /** As it was when the run was claimed. */
  readonly row: RunRow;
  readonly spec: RunSpec;
  readonly admission: Admission;
  readonly program: () => Promise<StoredProgram>;
  /** Takes over the journal on the first call. */
  readonly journal: () => Promise<JournalWriter>;
  readonly client: () => Promise<RunClient>;
  /** Makes `client` log in again, once per endpoint. Returns whether it is now another client than `stale`. */
  readonly renewClient: (stale: Promise<RunClient>, endpoint: string) => boolean;
  /** Updates the status record, unless a newer driver has written it. */
  readonly writeStatus: (state: RunStatus["state"]) => Promise<void>;
  readonly close: () => Promise<void>;
};

/** Compiled schemas are keyed by digest, so all runs can share them. */
const validators = createValidators();
const random = pooledRandom();
/** More than the calls that fit in a journal. */
const ATTEMPTS_PER_CLAIM = 2 ** 26;

export async function loadRun(host: HostContext, row: RunRow, created?: CreatedRun): Promise<LoadedRun> {
  const { store, now, incarnation } = host;
  const { runId, fencingToken } = row;
  const statusKey = runRecordKey("run", runId, "status");
  const [spec, status, admission] = await Promise.all([
    created?.spec ?? store.records.require(runRecordKey("run", runId, "spec"), RunSpec),
    created === undefined ? store.records.read(statusKey, RunStatus) : undefined,
    created?.admission ?? readAdmission(store, row),
  ]);
  const driver = { holder: incarnation.instanceId, epoch: incarnation.epoch, fencingToken };
  const access = createRunAccess(host, runId);
  /** `high` is the number of the journal's last record, or -1 if it has none. */
  let progress: { readonly high: number } = { high: status?.value.journalHigh ?? -1 };
  let journal: Promise<JournalWriter> | undefined;
  let hasFinishedStep: (() => boolean) | undefined;
  let client: Promise<RunClient> | undefined;
  const renewedFor = new Set<string>();
  // Each driver numbers its requests above those of earlier drivers, so that it can make a service refuse theirs.
  let attempt = fencingToken * ATTEMPTS_PER_CLAIM;
  const nextAttempt = (): number => (attempt += 1);
  const isDriving = async (): Promise<boolean> => (await host.table.read(runId))?.fencingToken === fencingToken;

  /** The status as it was last read or written. It is read again after a failed write. */
  let lastStatus: { readonly row: typeof status } | undefined = { row: status };
  /** Returns false if a newer driver has written the status. */
  const putStatus = (state: RunStatus["state"]): Promise<boolean> =>
    retryOnConflict(4, async () => {
      const current = lastStatus ? lastStatus.row : await store.records.read(statusKey, RunStatus);
      lastStatus = undefined;
      if (current !== undefined && current.value.fencingToken > fencingToken) return false;
      const position = { observedSpecRevision: spec.revision, journalHigh: progress.high, at: now() };
      const value: RunStatus = { v: 1, state, ...driver, ...position };
      const revision = await store.records.put(statusKey, value, { ifRevision: current?.revision });
      lastStatus = { row: { value, revision } };
      return true;
    });
  /** The state that was last asked for. A mark repeats it, because an append can end after the run's release. */
  let latestState = status?.value.state ?? "running";
  let statusWrites: Promise<unknown> = Promise.resolve();
  const queueStatus = (state: RunStatus["state"]): Promise<boolean> => {
    latestState = state;
    const written = statusWrites.then(() => putStatus(state));
    statusWrites = written.catch(() => undefined);
    return written;
  };
  const storeMark = async (): Promise<void> => {
    if (!(await queueStatus(latestState))) throw notExecuted(ErrorCode.Expired, "another host drives this run");
  };
  const openJournal = async (): Promise<JournalWriter> => {
    const connect = async () => {
      const appender = await access.openJournal();
      return host.settings.wrapJournal?.(appender, runId) ?? appender;
    };
    const opened = await takeOverJournal(store, {
      runId,
      driver,
      journalHigh: progress.high,
      needsMark: (entry) => host.settings.isStrict === true || startsStepInsideOnce(entry),
      storeMark,
      connect,
      now,
    });
    progress = opened.stored;
    const { entries } = opened.stored;
    const replayed = entries.length;
    hasFinishedStep = () => entries.slice(replayed).some(({ state }) => state === "settled");
    // Replaying the journal does not wait for this write. A failure is ignored, because the status is written again
    // when the host releases the run, and that write reports its errors.
    if (row.end === undefined) queueStatus("running").catch(() => undefined);
    return opened;
  };
  const openClient = (): Promise<RunClient> => {
    // The starter's permissions may have changed during an earlier step, such as a checkpoint.
    const connecting = access.connect(hasFinishedStep?.() === false);
    const opening = connecting.then((connection) => createClient(host, connection, admission, nextAttempt, isDriving));
    const forget = (): void => {
      if (client === opening) client = undefined;
    };
    connecting.then(({ closed }) => closed).then(forget, forget);
    return opening;
  };
  return {
    host,
    row,
    spec: spec.value,
    admission,
    program: async () => created?.program ?? readProgram(store, row),
    journal: () => (journal ??= openJournal()),
    client: () => (client ??= openClient()),
    renewClient: (stale, endpoint) => {
      // The old connection stays open for the calls that are in flight on it.
      if (client === stale && !renewedFor.has(endpoint)) client = undefined;
      renewedFor.add(endpoint);
      return client !== stale;
    },
    writeStatus: async (state) => {
      await queueStatus(state);
    },
    close: access.close,
  };
}

/** If the journal lost such an entry unnoticed, the next driver would perform the step a second time (§14.3). */
const startsStepInsideOnce = (entry: JournalEntry): boolean =>
  entry.state === "pending" && isInside("once", keyOf(entry));

function createClient(
  { verified }: HostContext,
  connection: Connection,
  { space, identity }: Admission,
  nextAttempt: () => number,
  isDriving: () => Promise<boolean>,
): RunClient {
  const { owner, actor, uid } = identity;
  const { nc, inboxPrefix } = connection;
  const sender = { nc, caller: { principal: { owner, actor }, uid }, name: actor };
  const options = { ...sender, space, inboxPrefix, denials: watchDenials(nc), random };
  const transport = createRecoveringTransport(options, nextAttempt, isDriving);
  const endpoints = createEndpointClient({ transport, validators, verified });
  const call = callOn(transport);
  addBuiltinEndpoint(EndpointName.Manager, MANAGER_CLUSTER, ...ADDED_CLUSTERS, CUSTOM_SPAWN_CLUSTER);
  // The manager's contract is built in. For other endpoints, `published` looks up the contract that they registered.
  const [builtIn, published] = [
    createGoals({ ...sender, transport }),
    createSessionGoals({ ...sender, transport, validators, verified, idsAreNew: true }, call),
  ];
  return {
    connection,
    call,
    endpoints,
    recover: transport.recover,
    goalsAt: (endpoint) => (endpoint === EndpointName.Manager ? builtIn : published),
  };
}
