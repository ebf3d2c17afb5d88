/** Decides which requests, A2A tasks and messages belong to what the operator wants to erase. */
import { bucketOf } from "../../../../shared/core/broker/storage/bucket.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { type Principal, dotForm, parseDotForm } from "../../../../shared/core/contract/principals.ts";
import { parseRecordKey, recordFilter } from "../../../../shared/endpoints/rows/record-kinds.ts";
import { a2aRequestKey, a2aThread } from "../../../../shared/requests/contract/a2a-tasks.ts";
import { REQUEST_ID, requestIdFor } from "../../../../shared/requests/contract/requests.ts";
import { A2aTaskRow, type RequestRow, a2aTasksOf } from "../../../../shared/requests/rows.ts";
import type { RequestEraseArgs, RunSender } from "../../../../shared/spaces/contract/erasure.ts";
import { type RequestContext, readRequest } from "../context.ts";
import { erasedName } from "../transition.ts";

const PAGE_ROWS = 256;

/** What is erased of one sender. */
export type Selection = {
  readonly sender: Principal;
  /** Whether all its messages and files are erased. */
  readonly isEverything: boolean;
  readonly tasks: readonly A2aTaskRow[];
  readonly hasRequest: (request: RequestRow) => boolean;
  /** Selects messages by their `contextId`. Absent if only those of the requests are erased. */
  readonly hasThread?: (thread: string | undefined) => boolean;
};

export async function select(context: RequestContext, target: RequestEraseArgs["target"]): Promise<Selection[]> {
  if ("senders" in target) return target.senders.map(selectRunSender);
  if ("id" in target) return selectById(context, target.id);
  const sender = await findCaller(context, target.caller);
  if (target.thread !== undefined) return [await selectThread(context, sender, target.thread)];
  return [{ ...everythingOf(sender), tasks: await readTasks(context, sender) }];
}

const everythingOf = (sender: Principal): Selection => ({
  sender,
  isEverything: true,
  tasks: [],
  hasRequest: () => true,
  hasThread: () => true,
});

function selectRunSender({ address, uid }: RunSender): Selection {
  const sender = parseDotForm(address);
  if (sender === undefined) throw badRequest(`${address} is not in the form owner.actor`);
  if (uid === undefined) return everythingOf(sender);
  // An agent of another run can have the same name.
  return { sender, isEverything: false, tasks: [], hasRequest: (request) => request.sender.uid === uid };
}

/** A task's history has the text of all its requests, so they are erased together. */
async function selectById(context: RequestContext, id: string): Promise<Selection[]> {
  const kind = REQUEST_ID.test(id) ? "request" : "a2atask";
  const selections: Selection[] = [];
  for (const sender of await principalsIn(context, `${kind}.*.*.${id}`)) {
    const own = await withRetries(context, sender, [id]);
    const isOwn = (row: A2aTaskRow): boolean => [row.task.id, ...requestIdsOf(row)].some((each) => own.has(each));
    const tasks = (await readTasks(context, sender)).filter(isOwn);
    const ids = await withRetries(context, sender, [...own, ...tasks.flatMap(requestIdsOf)]);
    selections.push({ sender, isEverything: false, tasks, hasRequest: (request) => ids.has(request.id) });
  }
  return selections;
}

/** The name is that of a thread, or the id of an A2A context at any publication. */
async function selectThread(context: RequestContext, sender: Principal, name: string): Promise<Selection> {
  const contextIds = [name, erasedName(sender, name)];
  const tasks = (await readTasks(context, sender)).filter(({ task }) => contextIds.includes(task.contextId));
  const published = (await keysOf(context, recordFilter("publication"))).flatMap(({ id }) => id ?? []);
  const publications = [...published, ...tasks.map(({ task }) => task.publication)];
  const names = [name, ...publications.map((publication) => a2aThread(publication, name))];
  const threads = new Set(names.flatMap((each) => [each, erasedName(sender, each)]));
  const hasThread = (thread = ""): boolean => threads.has(thread);
  // The follow-ups of a request without a thread have its id as their thread.
  const first = await withRetries(context, sender, [name]);
  return {
    sender,
    isEverything: false,
    tasks,
    hasThread,
    hasRequest: ({ id, thread }) => first.has(id) || hasThread(thread),
  };
}

/** Adds the requests that the operator has sent again, their originals, and earlier actors' requests that had the same id. */
async function withRetries(context: RequestContext, sender: Principal, first: readonly string[]): Promise<Set<string>> {
  const ids = new Set(first);
  // The loop also visits the ids that it adds.
  for (const id of ids) {
    const request = REQUEST_ID.test(id) ? (await readRequest(context, sender, id))?.value : undefined;
    for (const other of [request?.retryOf, request?.retriedAs, request?.replaces])
      if (other !== undefined) ids.add(other);
  }
  return ids;
}

const requestIdsOf = ({ sender, task }: A2aTaskRow): string[] =>
  task.messages.map(({ key }) => requestIdFor(sender, a2aRequestKey(key)));

async function readTasks(context: RequestContext, sender: Principal): Promise<A2aTaskRow[]> {
  const rows: A2aTaskRow[] = [];
  const page = { filter: a2aTasksOf(sender), cursor: 1, limit: PAGE_ROWS, via: "leader" } as const;
  // A caller's histories together can be too large for memory.
  for await (const { value } of bucketOf(context, "records").scan(A2aTaskRow, page))
    rows.push({ ...value, task: { ...value.task, history: [] } });
  return rows;
}

/** A retired actor is found too. A misspelt name must fail, or it would look as if nothing of the caller were stored. */
async function findCaller(context: RequestContext, name: string): Promise<Principal> {
  const pattern = name.includes(".") ? name : `*.${name}`;
  const known = await principalsIn(context, `lifecycle.${pattern}`);
  // An open space has no lifecycles.
  const [caller, other] = known.length > 0 ? known : await principalsIn(context, `request.${pattern}.*`);
  if (caller === undefined)
    throw notExecuted(ErrorCode.NotFound, `the space has never had an actor ${name}`, "see cotal actor list");
  if (other === undefined) return caller;
  throw badRequest(`several owners have an actor ${name}`, `name one, such as ${dotForm(caller)} or ${dotForm(other)}`);
}

async function principalsIn(context: RequestContext, filter: string): Promise<Principal[]> {
  const addresses = new Set((await keysOf(context, filter)).map(({ owner, actor }) => `${owner}.${actor}`));
  return [...addresses].flatMap((address) => parseDotForm(address) ?? []);
}

async function keysOf(context: RequestContext, filter: string) {
  const keys = [];
  for await (const { key } of bucketOf(context, "records").rows({ filter, limit: PAGE_ROWS, via: "leader" }))
    keys.push(parseRecordKey(key)?.values ?? {});
  return keys;
}
