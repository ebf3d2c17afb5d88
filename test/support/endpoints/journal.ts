/** Runs the provisioner's canonicalizer and goal writer on their own, with their real permissions. */
import type { NatsConnection } from "@nats-io/transport-node";
import { createJournal } from "../../../services/provisioner/goal-store/context.ts";
import { startJournal } from "../../../services/provisioner/actions/journal.ts";
import { CommitLog } from "../../../services/provisioner/endpoints/commit-log.ts";
import { openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import { type WriteCrashPoint, createWriter } from "../../../shared/core/broker/storage/write.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { endpointOfDurable } from "../../../shared/actions/contract/subjects.ts";
import { daemonCredential, freshHolder } from "../identity/holders.ts";
import { NO_JOURNAL_HOOKS, collect } from "./jobs-endpoint.ts";
import type { TestSpace } from "../spaces/space.ts";
import { until } from "../until.ts";

type Location = Pick<TestSpace, "state" | "url">;

export async function openJournal(space: Location, crashAt?: WriteCrashPoint) {
  const holder = freshHolder(`u_${"d".repeat(26)}`, "provisioner");
  const self = { instanceId: holder.holder.uid, epoch: 1 };
  const open = async (account: "front" | "store") => {
    const { jwt, sign, view } = await daemonCredential(space, "canonicalizer", account, {
      ...holder,
      ...self,
      space: "main",
    });
    const login = { authenticator: { jwt: () => jwt, sign }, inboxPrefix: inboxPrefix(view.uid, view.inboxNonce) };
    return openConnection({ ...login, servers: [space.url], name: "journal", reconnect: { kind: "endless" } });
  };
  const [front, store] = await Promise.all([open("front"), open("store")]);
  const journal = createJournal({
    space: "main",
    front: front.nc,
    store: store.nc,
    writer: createWriter({ nc: store.nc, crashAt }),
    isOpen: false,
    self,
    hooks: NO_JOURNAL_HOOKS,
    resumeCheckpoint: () => Promise.reject(new Error("checkpoints need the whole provisioner")),
  });
  return {
    journal,
    close: async () => {
      await Promise.all([front.drain(), store.drain()]);
    },
  };
}

/** The `commits` of a provisioner's context. */
export function commitLogs(store: NatsConnection) {
  const options = { space: "main", store, writer: createWriter({ nc: store }) };
  return {
    results: new CommitLog({ ...options, kind: "resultlog" }),
    state: new CommitLog({ ...options, kind: "statelog" }),
  };
}

/** Returns the function that stops it. */
export async function runJournal(space: Location, crashAt?: WriteCrashPoint): Promise<() => Promise<void>> {
  const { journal, close } = await openJournal(space, crashAt);
  const { stop } = startJournal(journal);
  return () => stop().then(close);
}

function expectNothingPending(store: NatsConnection, stream: string, endpoint: string): Promise<unknown> {
  const isEmpty = async (): Promise<boolean> => {
    const consumers = await collect(consumersOf(store, stream));
    const consumer = consumers.find(({ name }) => endpointOfDurable(name) === endpoint);
    return consumer?.pending === 0 && consumer.unacked === 0;
  };
  return until(`${endpoint} has nothing pending in ${stream}`, isEmpty, 90_000);
}

/** Waits until all of the endpoint's submissions are decided and acknowledged. */
export async function expectDecided(store: NatsConnection, endpoint: string): Promise<void> {
  await expectNothingPending(store, spaceNames("main").epj, endpoint);
}

/** Also waits until all accepted work is finished and acknowledged. */
export async function expectSettled(store: NatsConnection, endpoint: string): Promise<void> {
  await expectDecided(store, endpoint);
  await expectNothingPending(store, spaceNames("main").epf, endpoint);
}
