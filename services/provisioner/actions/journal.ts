/**
 * Runs a canonicalizer for each endpoint that has journal commands, and serves the requests about their goals.
 *
 * An instance asks one provisioner to create its endpoint's consumers. Other provisioners find them when they sweep.
 */
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { type Draining, drain } from "../drain.ts";
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import { canonicalizerConsumer, effectsConsumer, poolConsumer } from "../goal-store/consumers.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { ensureConsumer } from "../../../shared/core/broker/streams/ensure.ts";
import type { Incarnation } from "../../../shared/endpoints/contract/wire/reply-subject.ts";
import { endpointOfDurable } from "../../../shared/actions/contract/subjects.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import type { SpaceScope } from "../../../shared/daemon/scope.ts";
import { resumeCheckpoint } from "../checkpoints/resume.ts";
import type { SpaceContext } from "../context.ts";
import { CommitLog } from "../endpoints/commit-log.ts";
import { type Journal, createJournal } from "../goal-store/context.ts";
import { deadlineSweep } from "./deadlines.ts";
import { decide } from "./decide.ts";
import { receiptKeys } from "../goal-store/receipt-keys.ts";
import { serveRequests } from "./requests.ts";
import type { JournalHooks } from "../goal-store/telemetry.ts";
import { sweepPools } from "../pools/inspect.ts";

const SWEEP_MS = pollInterval(10_000);
const STOP_MS = 2000;

/** `stateStore` is the connection that may settle checkpoints. Returns the journal, and both commit logs. */
export function serveJournal(
  scope: SpaceScope,
  context: Omit<SpaceContext, "commits">,
  self: Incarnation,
  hooks: JournalHooks,
  { front, store, stateStore }: Readonly<Record<"front" | "store" | "stateStore", Connection>>,
): { readonly journal: Journal } & Pick<SpaceContext, "commits"> {
  const state = { ...context, store: stateStore.nc, writer: createWriter({ nc: stateStore.nc }) };
  const journal = createJournal({
    space: context.space,
    front: front.nc,
    store: store.nc,
    writer: createWriter({ nc: store.nc }),
    isOpen: context.settings.auth === "open",
    grants: context.grants,
    isStrict: context.isStrict === true,
    self,
    hooks,
    receipts: receiptKeys(
      brokerLedgerStore(state.store, state.writer, context.space),
      context.daemon(EndpointName.Provisioner),
    ),
    resumeCheckpoint: (...args) => resumeCheckpoint(state, ...args),
  });
  scope.onStop(startJournal(journal).stop);
  return { journal, commits: { results: journal.commits, state: new CommitLog({ ...state, kind: "statelog" }) } };
}

export function startJournal(journal: Journal): { readonly stop: () => Promise<void> } {
  const { store, names, hooks } = journal;
  const stopping = new AbortController();
  const canonicalizers = new Map<string, Draining>();
  const endOverdueGoals = deadlineSweep(journal);

  const ensureCanonicalizer = async (endpoint: string): Promise<void> => {
    if (stopping.signal.aborted) return;
    if (!canonicalizers.has(endpoint)) canonicalizers.set(endpoint, startCanonicalizer(journal, endpoint));
    await requests.refresh(endpoint);
  };

  const sweep = async (): Promise<void> => {
    let undecided = 0;
    // The submission stream (`epj`) has one canonicalizer consumer for each endpoint.
    for await (const { name, pending, unacked: unacknowledged } of consumersOf(store, names.epj)) {
      const endpoint = endpointOfDurable(name);
      if (endpoint === undefined) continue;
      undecided += pending + unacknowledged;
      await ensureCanonicalizer(endpoint).catch(hooks.onFault);
      await endOverdueGoals(endpoint).catch(hooks.onFault);
    }
    hooks.onBacklog(undecided);
    await journal.commits.sweep().catch(hooks.onFault);
    if (canonicalizers.size > 0) await sweepPools(journal);
  };
  void repeat({ delay: SWEEP_MS, signal: stopping.signal, onError: hooks.onFault }, sweep);

  const requests = serveRequests(journal, {
    open: async (endpoint) => {
      await ensureConsumers(journal, endpoint);
      await ensureCanonicalizer(endpoint);
    },
  });
  return {
    stop: async () => {
      stopping.abort();
      await Promise.all([
        waitAtMost(
          requests.stop().then(() => journal.commits.stop()),
          STOP_MS,
        ),
        ...[...canonicalizers.values()].map(({ stop }) => stop()),
      ]);
    },
  };
}

async function ensureConsumers({ store, space, contracts }: Journal, endpoint: string): Promise<void> {
  const submitted = (await contracts.refresh(endpoint)).filter(({ document }) => document.class === "journal");
  // Each pool command has its own consumer. All other commands (`undefined`) share the effects consumer, from which
  // the endpoint's instances read decisions.
  const routes = submitted.map(({ document: { name, pool } }) => (pool === undefined ? undefined : name));
  await ensureConsumer(store, canonicalizerConsumer(space, endpoint));
  for (const pool of new Set(routes)) {
    await ensureConsumer(store, pool ? poolConsumer(space, { endpoint, pool }) : effectsConsumer(space, endpoint));
  }
}

function startCanonicalizer(journal: Journal, endpoint: string): Draining {
  const { onFault } = journal.hooks;
  return drain({
    nc: journal.store,
    spec: canonicalizerConsumer(journal.space, endpoint),
    concurrent: true,
    onFault,
    handle: async (submission) => {
      try {
        return (await decide(journal, endpoint, submission)).decision === "quarantined" ? "never" : "done";
      } catch (thrown) {
        onFault(thrown);
        return "later";
      }
    },
  });
}
