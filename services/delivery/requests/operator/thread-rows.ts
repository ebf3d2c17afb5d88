/** Finds every sender's requests of a thread, or of an A2A context at any publication. */
import { ALL_PUBLICATIONS, PublicationRow } from "../../../../shared/a2a/rows.ts";
import { type Row, bucketOf } from "../../../../shared/core/broker/storage/bucket.ts";
import { runActor } from "../../../../shared/identity/rows/runs.ts";
import { a2aThread } from "../../../../shared/requests/contract/a2a-tasks.ts";
import { RequestRow } from "../../../../shared/requests/rows.ts";
import type { RequestContext } from "../context.ts";
import { lookupKey } from "../lookup/lookup.ts";

/** Yields the rows with a revision below `before`, the newest first. For a workflow, those are the requests of its runs. */
export async function* threadRows(
  context: RequestContext,
  name: string,
  before = Infinity,
): AsyncGenerator<Row<RequestRow>> {
  const { lookup } = context;
  const records = bucketOf(context, "records");
  const publications = new Set((await records.list(ALL_PUBLICATIONS, PublicationRow)).map(({ value }) => value.name));
  const ofRuns: Row<RequestRow>[] = [];
  for await (const { value } of lookup.tasks.find([lookupKey.anyonesThread(name)])) {
    const { work, publication } = value.task;
    // One that was made with `--local` is not stored.
    publications.add(publication);
    if ("runId" in work) ofRuns.push(...(await records.list(`request.*.${runActor(work.runId)}.*`, RequestRow)));
  }
  const keys = [name, ...[...publications].map((each) => a2aThread(each, name))].map(lookupKey.anyonesThread);
  const others = ofRuns.filter(({ value }) => value.erasedAt === undefined).toSorted((a, b) => a.revision - b.revision);

  let last = before;
  /** Leaves out a row that was found twice, or has changed meanwhile. */
  const isNext = ({ revision }: Row<RequestRow>): boolean => {
    if (revision >= last) return false;
    last = revision;
    return true;
  };
  const takeOthersAfter = (seq: number): Row<RequestRow>[] =>
    others.splice(others.findLastIndex(({ revision }) => revision <= seq) + 1).toReversed();
  for await (const { seq, value } of lookup.requests.find(keys, { beforeSeq: before, isNewestFirst: true }))
    yield* [...takeOthersAfter(seq), { value, revision: seq }].filter(isNext);
  yield* takeOthersAfter(0).filter(isNext);
}
