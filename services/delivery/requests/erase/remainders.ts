/** Names what the delivery service cannot erase, or has kept on purpose. */
import { bucketOf } from "../../../../shared/core/broker/storage/bucket.ts";
import { entriesAfter } from "../../../../shared/core/broker/storage/leader.ts";
import { spaceNames } from "../../../../shared/core/contract/names.ts";
import { type Principal, dotForm } from "../../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../../shared/core/contract/subjects.ts";
import { isRunActor } from "../../../../shared/identity/rows/runs.ts";
import type { RequestRow } from "../../../../shared/requests/rows.ts";
import type { Remainder } from "../../../../shared/spaces/contract/erasure.ts";
import type { RequestContext } from "../context.ts";
import { lookupKey } from "../lookup/lookup.ts";
import { filesOf } from "./messages.ts";
import type { Selection } from "./select.ts";
import { EndpointName } from "../../../../shared/endpoints/contract/wire/names.ts";

/** A request's files are uploaded just before it is sent. */
const UPLOAD_MS = 3_600_000;

const kept = (kind: string, where: Principal, message: string, next: string): Remainder => ({
  kind,
  where: dotForm(where),
  isUnfinished: false,
  message,
  next,
});

export const sharedFile = (sender: Principal): Remainder =>
  kept(
    "shared-file",
    sender,
    `A file stays, because another request or message of ${sender.actor} has the same content`,
    "erase that one too",
  );

export const sentForOthers = (sender: Principal): Remainder =>
  kept(
    "parent",
    sender,
    `${sender.actor} sent some of these for other senders' requests, which can have the same text, and get no answer to those that were open`,
    "erase those requests, or let their senders ask again",
  );

export const othersRequests = (recipient: Principal, count: number): Remainder =>
  kept(
    "other-requests",
    recipient,
    `The requests of other senders to ${recipient.actor} (${count}) have lost their messages or answers, and the open ones have failed`,
    "erase those requests, or let their senders ask again",
  );

/** `roots` are the selected requests, without those that were made for them. */
export async function remaindersOf(
  context: RequestContext,
  { sender, isEverything }: Selection,
  roots: readonly RequestRow[],
): Promise<Remainder[]> {
  const remainders: Remainder[] = [];
  if (roots.some(({ hadExpired }) => hadExpired === true)) {
    const message = `Some requests of ${sender.actor} ended over seven days ago, so their children were found only by their threads`;
    remainders.push(
      kept("expired-requests", sender, message, "erase the threads that your agents have named themselves"),
    );
  }
  if (isEverything && (await hasPosts(context, sender))) {
    const message = `${sender.actor} has posted in channels`;
    remainders.push(kept("posts", sender, message, "delete those channels' history with cotal channel purge"));
  }
  if (!isEverything && (await mayHaveUnlinkedFiles(context, sender, roots))) {
    const message = `Files that ${sender.actor} uploaded may belong to requests that no longer record their files`;
    remainders.push(kept("unlinked-files", sender, message, "wait until they expire, or erase the whole caller"));
  }
  return remainders;
}

/** For the tombstones of requests that were selected by an id. The work around them can repeat their text. */
export async function relatedWork(context: RequestContext, roots: readonly RequestRow[]): Promise<Remainder[]> {
  const remainders: Remainder[] = [];
  for (const request of roots) {
    const { id, sender, ancestors } = request;
    if (ancestors !== undefined || isRunActor(sender.actor)) {
      const message = `${id} was sent for another request or a run, which can have the same text, and gets no answer if it still waited for one`;
      remainders.push(kept("parent", sender, message, "erase that request, or the A2A task or caller of that run"));
    } else if (await hasKeptSibling(context, request)) {
      const message = `${id} is part of a thread, whose other requests can repeat its text`;
      remainders.push(kept("thread", sender, message, "erase the thread with --caller and --thread"));
    }
  }
  return remainders;
}

/** The records that show that a daemon has worked in the space. */
const TRACES = {
  [EndpointName.Manager]: ["svc.manager.>", "epname.manager.>"],
  [EndpointName.Workflow]: ["svc.workflow.>", "run.workflow.>"],
};

export async function unusedEndpoints(context: RequestContext): Promise<string[]> {
  const records = bucketOf(context, "records");
  const hasRow = async (filter: string): Promise<boolean> =>
    (await records.rows({ filter, limit: 1, via: "leader" }).next()).done !== true;
  const unused: string[] = [];
  for (const [endpoint, filters] of Object.entries(TRACES))
    if (!(await Promise.all(filters.map(hasRow))).includes(true)) unused.push(endpoint);
  return unused;
}

async function hasKeptSibling({ lookup }: RequestContext, { id, sender, thread = id }: RequestRow): Promise<boolean> {
  for await (const { value: other } of lookup.requests.find([lookupKey.thread(sender, thread)]))
    if (other.erasedAt === undefined) return true;
  return false;
}

async function hasPosts({ store, space }: RequestContext, sender: Principal): Promise<boolean> {
  const posts = { stream: spaceNames(space).chat, filter: spaceSubjects(space).chatGrant(sender, ">"), after: 0 };
  return (await entriesAfter(store, posts).next()).done !== true;
}

/** A row without `files`, such as that of a request that had expired, does not say which files were sent with it. */
async function mayHaveUnlinkedFiles(
  context: RequestContext,
  sender: Principal,
  roots: readonly RequestRow[],
): Promise<boolean> {
  const times = roots.flatMap(({ files, createdAt }) => (files === undefined ? createdAt : []));
  if (times.length === 0) return false;
  for await (const { file, storedAt } of filesOf(context, sender)) {
    const isForRole = file.to.kind === "ask";
    if (isForRole && times.some((at) => storedAt <= at && at - storedAt < UPLOAD_MS)) return true;
  }
  return false;
}
