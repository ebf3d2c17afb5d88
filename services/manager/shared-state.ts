/** The state that all managers of a space share. The manager reaches the store account only through this file. */
import type { NatsConnection } from "@nats-io/transport-node";
import pLimit from "p-limit";
import { z } from "zod";
import { readConfirmed } from "../../shared/core/broker/streams/current-leader.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { type Bucket, bucketOf, parseStored } from "../../shared/core/broker/storage/bucket.ts";
import { readGoalDecision, readResult } from "../../shared/actions/server/facts.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/grammar.ts";
import { LaunchRow, NameRow, type SpawnGoal, launchKey, nameKey } from "../../shared/agents/rows.ts";
import { AuthorityRow, authorityKey } from "../../shared/identity/rows/authorities.ts";
import { parseRecordKey, recordFilter, recordKey } from "../../shared/endpoints/rows/record-kinds.ts";
import { AclRow, HeadRow, ledgerKey } from "../../shared/identity/rows/ledger.ts";
import { RegistrationStatus } from "../../shared/endpoints/rows/instances.ts";
import { RunSpec, runRecordKey } from "../../shared/workflows/rows/records.ts";
import type { Caller } from "../../shared/core/contract/principals.ts";
import { type RunState, readPhase, readRunState } from "./run-states.ts";

export type SharedRow<T> = {
  readonly read: () => Promise<T | undefined>;
  /** Applies `change` with compare-and-set, unless it returns `undefined`. Returns the row as it then is. */
  readonly update: (change: (current: T | undefined) => T | undefined) => Promise<T | undefined>;
};

const PAGE_SIZE = 500;

/** The personas that one owner has stored in the space, as opposed to those in files. */
export const PersonasRow = z.object({
  v: z.literal(1),
  personas: z.array(z.object({ name: z.string(), text: z.string() })),
});

export type SharedState = {
  /** The row that says which managed agent has this name, and which manager runs it. */
  readonly name: (owner: string, name: string) => SharedRow<NameRow>;
  /** The name rows of all owners, except released ones. */
  readonly heldNames: () => Promise<NameRow[]>;
  /** The row that says which manager launches the agent for a spawn goal. */
  readonly launch: (goal: SpawnGoal) => SharedRow<LaunchRow>;
  /** A row of the same kind that assigns a job or a worktree to a manager. */
  readonly placement: (goal: Omit<SpawnGoal, "args">) => SharedRow<LaunchRow>;
  /** The bucket in which the application keeps its own rows. */
  readonly records: Bucket;
  readonly hasResult: (goal: SpawnGoal) => Promise<boolean>;
  /** Whether a workflow run has ended and been cleaned up, or no longer exists. */
  readonly hasRunEnded: (runId: string) => Promise<boolean>;
  readonly runState: (runId: string) => Promise<RunState>;
  readonly personas: (owner: string) => SharedRow<z.infer<typeof PersonasRow>>;
  /** The instance ids of the managers that have registered and not reported stopping, unless `with-stopped`. */
  readonly managers: (which?: "with-stopped") => Promise<string[]>;
  /** Whether a manager with this id has registered, even if it has stopped since. */
  readonly isKnownManager: (instanceId: string) => Promise<boolean>;
  /** Returns `undefined` for a manager of the space itself. */
  readonly remote: (instanceId: string) => Promise<AuthorityRow | undefined>;
  /** All remote managers, including removed ones. */
  readonly remotes: () => Promise<AuthorityRow[]>;
  readonly epochOf: (caller: Caller) => Promise<number>;
  /** Whether the caller's lifecycle is being retired, or has been. */
  readonly isRevoked: (caller: Caller) => Promise<boolean>;
  /** False if a managed agent started the run, or the run has been retired. */
  readonly isUsersRun: (run: Caller) => Promise<boolean>;
  /** Returns `undefined` if the lifecycle has been retired. */
  readonly capabilitiesOf: (caller: Caller) => Promise<readonly string[] | undefined>;
};

/** The part that hosting agents needs. A remote manager gets it through `relay`. */
export type HostState = Pick<SharedState, "name" | "launch" | "hasResult" | "hasRunEnded" | "runState"> & {
  readonly personas: (owner: string) => Pick<ReturnType<SharedState["personas"]>, "read">;
};

export function sharedState(store: NatsConnection, space: string): SharedState {
  const [records, acl] = [bucketOf({ store, space }, "records"), bucketOf({ store, space }, "acl")];

  function row<T extends object>(schema: z.ZodType<T>, key: string, bucket = records): SharedRow<T> {
    const parse = (value: unknown): T | undefined => (value === undefined ? value : parseStored(key, schema, value));
    return {
      read: async () => parse((await bucket.get(key))?.value),
      update: async (change) => {
        let current: T | undefined;
        return (await bucket.update(key, (value) => change((current = parse(value))))) ?? current;
      },
    };
  }

  const ForkSpec = RunSpec.refine(({ forkedFrom }) => forkedFrom !== undefined);
  const listForks = rowLister(records, runRecordKey("run", "*", "spec"), ForkSpec);

  return {
    name: (owner, name) => row(NameRow, nameKey(owner, name)),
    heldNames: rowLister(
      records,
      recordFilter("epname"),
      NameRow.refine(({ state }) => state !== "released"),
    ),
    remote: (instanceId) => row(AuthorityRow, authorityKey(instanceId)).read(),
    remotes: rowLister(
      records,
      recordFilter("authority"),
      AuthorityRow.refine(({ endpoint }) => endpoint === EndpointName.Manager),
    ),
    launch: (goal) => row(LaunchRow, launchKey(goal)),
    placement: (goal) => row(LaunchRow, launchKey(goal)),
    records,
    hasResult: async ({ caller: { principal, uid }, goalId }) => {
      const goal = { endpoint: EndpointName.Manager, ...principal, uid, goalId };
      if ((await readResult({ store, space }, goal)) !== undefined) return true;
      // Pruning removes a result together with its acceptance.
      const decided = await readConfirmed(store, spaceNames(space).epf, () => readGoalDecision({ store, space }, goal));
      return decided?.decision !== "accepted";
    },
    hasRunEnded: async (runId) => (await readPhase(store, records, runId)) === "ended",
    runState: (runId) => readRunState(store, records, listForks, runId),
    personas: (owner) => row(PersonasRow, recordKey("personas", { owner })),
    managers: (which) => readManagers(records, which),
    isKnownManager: async (instanceId) =>
      (await records.get(recordKey("svc", { endpoint: EndpointName.Manager, instanceId }, "spec"))) !== undefined,
    epochOf: async ({ principal }) => (await row(HeadRow, ledgerKey.head(principal)).read())?.processEpoch ?? 0,
    isRevoked: async ({ principal, uid }) => {
      const head = await row(HeadRow, ledgerKey.head(principal)).read();
      return head?.lifecycleUid === uid && head.state !== "active";
    },
    isUsersRun: async ({ principal, uid }) => {
      const grant = await row(AclRow, ledgerKey.acl(principal, uid), acl).read();
      return grant !== undefined && grant.startedByAgent !== true;
    },
    capabilitiesOf: async ({ principal, uid }) => {
      const grant = await row(AclRow, ledgerKey.acl(principal, uid), acl).read();
      return grant && (grant.capabilities ?? []);
    },
  };
}

/** Lists the rows that match `schema`. Each call reads only the changed ones, so a row that was purged stays listed. */
function rowLister<T>(bucket: Bucket, filter: string, schema: z.ZodType<T>): () => Promise<T[]> {
  const held = new Map<string, T>();
  const serially = pLimit(1);
  let cursor = 1;
  return () =>
    serially(async () => {
      const request = { filter, cursor, limit: PAGE_SIZE };
      for await (const { key, data, seq } of bucket.rows(request)) {
        const row = schema.safeParse(parseJson(data)).data;
        if (row === undefined) held.delete(key);
        else held.set(key, row);
        cursor = seq + 1;
      }
      return [...held.values()];
    });
}

async function readManagers(bucket: Bucket, which?: "with-stopped"): Promise<string[]> {
  const filter = recordFilter("svc", "status").replace("*", EndpointName.Manager);
  const managers: string[] = [];
  for await (const { key, value } of bucket.scan(RegistrationStatus, { filter, limit: PAGE_SIZE })) {
    const instanceId = parseRecordKey(key)?.values.instanceId;
    if (instanceId !== undefined && (which === "with-stopped" || value.state !== "stopped")) managers.push(instanceId);
  }
  return managers;
}
