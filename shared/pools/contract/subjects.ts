/** Subjects, consumer names and capabilities of work pools (§13.5). A pool is named after its command. */
import { kvKey } from "../../core/contract/broker-subjects.ts";
import { COMMAND_TOKEN } from "../../core/contract/grammar.ts";
import { spaceNames } from "../../core/contract/names.ts";
import { ROOT, spaceToken } from "../../core/contract/subjects.ts";
import { parseCapability } from "../../endpoints/contract/wire/capabilities.ts";
import { type Values, writeToken } from "../../endpoints/contract/wire/forms.ts";
import { DESCRIBE, endpointName, endpointToken, isEndpointName } from "../../endpoints/contract/wire/names.ts";
import { Rail, railPrefix } from "../../endpoints/contract/wire/rails.ts";
import type { SubmissionRef } from "../../actions/contract/subjects.ts";

export type PoolRef = Values<"endpoint" | "pool">;

/** The reserved commands of workers. The provisioner answers them for every endpoint. */
export const WorkerCommand = { Lease: "lease", Commit: "commit" } as const;

export const workerCommandFilters = (space: string): string[] =>
  Object.values(Rail).flatMap((rail) =>
    Object.values(WorkerCommand).map((command) => [...railPrefix(space, rail), "one", "*", command, ">"].join(".")),
  );

/** Matches `describe` sent to one endpoint, or to any. */
export const describeFilters = (space: string, endpoint?: string): string[] =>
  Object.values(Rail).map((rail) =>
    [...railPrefix(space, rail), "one", endpoint === undefined ? "*" : endpointToken(endpoint), DESCRIBE, ">"].join(
      ".",
    ),
  );

const WORKER = "worker";

/** Allows taking items from all pools of the endpoint. */
export const workerCapability = (endpoint: string): string => `${endpoint}:${WORKER}`;

/** The endpoints whose pools these capabilities allow working on. */
export const workerEndpointsOf = (capabilities: readonly string[] = []): string[] =>
  capabilities
    .map(parseCapability)
    .flatMap((parsed) => (parsed?.kind === "endpoint" && parsed.capability === WORKER ? [parsed.endpoint] : []));

/** Identifies an item in its pool: the submitter and the id that it chose. */
export const itemKey = ({ owner, actor, uid, id }: SubmissionRef): string => `${owner}.${actor}.${uid}.${id}`;
export const ITEM_KEY = /^(?:[\w-]{1,64}\.){3}[\w-]{1,64}$/;

export function submissionOfItem(endpoint: string, key: string): SubmissionRef {
  const [owner = "", actor = "", uid = "", id = ""] = key.split(".");
  return { endpoint, owner, actor, uid, id };
}

/** Each function takes an item key that has already been validated. */
export type PoolSubjects = Readonly<Record<"item" | "lease" | "result", (key: string) => string>> & {
  readonly allItems: string;
  /** Reverses `item`. */
  readonly keyOf: (subject: string) => string;
};

export function poolSubjects(space: string, ref: PoolRef): PoolSubjects {
  const [endpoint, pool] = [endpointToken(ref.endpoint), writeToken("pool", ref.pool)];
  // Items are queued under `epw` (endpoint work). Their results are stored under `epf` (endpoint facts).
  const items = `${ROOT}.${spaceToken(space)}.epw.${endpoint}.${pool}.`;
  const results = `${ROOT}.${space}.epf.${endpoint}.wrk.${pool}.`;
  const leases = kvKey(spaceNames(space).bucket.records, `lease.${endpoint}.${pool}`);
  return {
    allItems: `${items}>`,
    item: (key) => items + key,
    keyOf: (subject) => subject.slice(items.length),
    lease: (key) => `${leases}.${key}.status`,
    result: (key) => results + key,
  };
}

/** The `route` stored in a submission's acceptance fact if its work goes to a pool. */
export const poolRoute = (pool: string): string => `pool.${pool}`;
export const poolOfRoute = (route: string): string | undefined => /^pool\.(.+)$/.exec(route)?.[1];

export const poolDurable = ({ endpoint, pool }: PoolRef): string => `pool_${endpointToken(endpoint)}_${pool}`;

export function poolOfDurable(durable: string): PoolRef | undefined {
  const [, token = "", pool = ""] = /^pool_(.+)_([^_]+)$/.exec(durable) ?? [];
  const endpoint = endpointName(token);
  return isEndpointName(endpoint) && COMMAND_TOKEN.test(pool) ? { endpoint, pool } : undefined;
}
