/** Answers the reserved commands `lease` and `commit`. Each request checks the worker's current grant. */
import { LRUCache } from "lru-cache";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import type { EndpointRequestSubject } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { factCaller } from "../../../shared/actions/contract/facts.ts";
import {
  type Commit,
  CommitArgs,
  CommitOneArgs,
  type Verdict,
  RenewArgs,
  TakeArgs,
} from "../../../shared/pools/contract/commands.ts";
import { WorkerCommand, workerCapability } from "../../../shared/pools/contract/subjects.ts";
import { readArgs } from "../../../shared/endpoints/server/payloads.ts";
import { type Journal, authorize } from "../goal-store/context.ts";
import { leaseItems } from "./lease-calls.ts";
import { type WorkerCall, commitResult, renewLease } from "./leases.ts";
import { Pool } from "./pool.ts";
import { createAcknowledger } from "./queue.ts";

/** Granted leases are cached, which saves a read when their results are committed. */
const MAX_REMEMBERED_LEASES = 2048;

export function workerCommands(
  journal: Journal,
): (subject: EndpointRequestSubject, args: unknown, id: string) => Promise<unknown> {
  const granted: WorkerCall["granted"] = new LRUCache({ max: MAX_REMEMBERED_LEASES });
  const acknowledge = createAcknowledger(journal.store);

  return async (subject, input, id) => {
    const schema = subject.command === WorkerCommand.Commit ? commitSchema(input) : leaseSchema(input);
    const args = readArgs(schema, input) as ReturnType<typeof schema.parse>;
    const call = { ...(await authorizeWorker(journal, subject, args.pool)), granted, acknowledge };
    if ("results" in args) return { verdicts: await Promise.all(args.results.map((each) => commitResult(call, each))) };
    if ("renew" in args) return { verdicts: await Promise.all(args.renew.map((each) => renewLease(call, each))) };
    return "outcome" in args ? commitOne(call, args) : leaseItems(call, args, args.key ?? id);
  };
}

/** `lease` either renews a worker's leases or takes new items. */
const leaseSchema = (input: unknown) => (isObject(input) && "renew" in input ? RenewArgs : TakeArgs);

const commitSchema = (input: unknown) => (isObject(input) && "results" in input ? CommitArgs : CommitOneArgs);

async function commitOne(call: WorkerCall, commit: Commit): Promise<Verdict> {
  const { state, error } = await commitResult(call, commit);
  if (error === undefined) return { state };
  throw notExecuted(error.code as ErrorCode, error.message);
}

async function authorizeWorker(
  journal: Journal,
  subject: EndpointRequestSubject,
  name: string,
): Promise<Pick<WorkerCall, "pool" | "settings" | "worker">> {
  const { endpoint } = subject;
  const capability = workerCapability(endpoint);
  if ((await authorize(journal, { ...subject, id: "" }, capability)) === undefined) {
    throw notExecuted(ErrorCode.PermissionDenied, `the caller does not have the capability ${capability}`);
  }
  const pool = new Pool(journal, { endpoint, pool: name });
  const settings = await pool.settings();
  if (settings !== undefined) return { pool, settings, worker: factCaller(subject) };
  throw notExecuted(ErrorCode.NotFound, `${endpoint} has no pool ${name}`, "register it first; see cotal pool");
}
