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
  type TakeAnswer,
  TakeArgs,
} from "../../../shared/pools/contract/commands.ts";
import { WorkerCommand, workerCapability } from "../../../shared/pools/contract/subjects.ts";
import { readArgs } from "../../../shared/endpoints/server/payloads.ts";
import { type Journal, authorize } from "../actions/context.ts";
import { type WorkerCall, commitResult, grantLease, renewLease } from "./leases.ts";
import { Pool } from "./pool.ts";
import { pullItems, readDepth, createAcknowledger } from "./queue.ts";

/** Replies kept so that a retry with the same `key` gets the same leases. Each can hold up to 256 KiB. */
const MAX_REMEMBERED_ANSWERS = 64;
/** Granted leases are cached, which saves a read when their results are committed. */
const MAX_REMEMBERED_LEASES = 2048;

export function workerCommands(
  journal: Journal,
): (subject: EndpointRequestSubject, args: unknown, id: string) => Promise<unknown> {
  const recent = new LRUCache<string, Promise<TakeAnswer>>({ max: MAX_REMEMBERED_ANSWERS });
  const granted: WorkerCall["granted"] = new LRUCache({ max: MAX_REMEMBERED_LEASES });
  const acknowledge = createAcknowledger(journal.store);

  const take = async (call: WorkerCall, args: TakeArgs, id: string): Promise<TakeAnswer> => {
    // The depth is not needed, but reading it throws if the consumer's settings were changed.
    await readDepth(journal.store, call.pool.consumer);
    const key = [call.pool.ref.endpoint, args.pool, call.worker.id, call.worker.lifecycleUid, args.key ?? id].join(" ");
    const answer = recent.get(key) ?? leaseItems(call, args);
    recent.set(key, answer, { ttl: Math.ceil(call.settings.leaseMs / 2), noUpdateTTL: true });
    return answer;
  };

  return async (subject, input, id) => {
    const schema = subject.command === WorkerCommand.Commit ? commitSchema(input) : leaseSchema(input);
    const args = readArgs(schema, input) as ReturnType<typeof schema.parse>;
    const call = { ...(await authorizeWorker(journal, subject, args.pool)), granted, acknowledge };
    if ("results" in args) return { verdicts: await Promise.all(args.results.map((each) => commitResult(call, each))) };
    if ("renew" in args) return { verdicts: await Promise.all(args.renew.map((each) => renewLease(call, each))) };
    return "outcome" in args ? commitOne(call, args) : take(call, args, id);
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

async function leaseItems(call: WorkerCall, args: TakeArgs): Promise<TakeAnswer> {
  const { store, hooks } = call.pool.journal;
  const messages = await pullItems(store, call.pool.consumer, args);
  // An item that fails is redelivered, and must not cost the worker the other leases.
  const leases = await Promise.all(messages.map((message) => grantLease(call, message).catch(hooks.onFault)));
  return { leases: leases.filter((lease) => lease !== undefined), leaseMs: call.settings.leaseMs };
}
