/** The streams that the provisioner's `store-cleaner` connection looks after. */
import { kvKey, objectChunks } from "../../core/contract/broker-subjects.ts";
import { bucketStream, filesBucket, spaceNames } from "../../core/contract/names.ts";
import { spaceSubjects } from "../../core/contract/subjects.ts";

/** Streams whose removed messages can return after a crash. The auth service does the same for the ledger. */
export function watchedStreams(space: string): Readonly<Record<string, string>> {
  const { bucket, epf, epj, wfj, task, dm, chat, dlv } = spaceNames(space);
  return {
    task,
    records: bucketStream(bucket.records),
    workflow: bucketStream(bucket.workflow),
    admission: bucketStream(bucket.admission),
    epf,
    epj,
    wfj,
    anycast: bucketStream(bucket.anycast),
    dlv,
    chat,
    dm,
  };
}

/** `anchor` and `filler` are subjects of the stream that no reader or consumer uses. */
export type StreamWithText = {
  readonly stream: string;
  readonly anchor: string;
  readonly filler: string;
  readonly isForRuns: boolean;
};

/** Streams whose files can have erased text in messages that were removed earlier, or that cannot be overwritten. */
export function streamsWithText(space: string): readonly StreamWithText[] {
  const [names, subjects] = [spaceNames(space), spaceSubjects(space)];
  const { records, workflow } = names.bucket;
  const entry = (stream: string, pattern: string, isForRuns = false): StreamWithText => {
    const subject = (name: string): string => pattern.replace(/[*>]$/, name);
    return { stream, anchor: subject("_anchor"), filler: subject("_filler"), isForRuns };
  };
  return [
    entry(names.task, subjects.svcAll),
    entry(bucketStream(records), kvKey(records, ">")),
    entry(names.conv, subjects.convAll),
    entry(names.files, objectChunks(filesBucket(space), ">")),
    entry(bucketStream(workflow), kvKey(workflow, ">"), true),
    entry(names.wfj, subjects.wfjAll, true),
    entry(names.epj, subjects.epjAll, true),
    entry(names.epf, subjects.epfAll, true),
  ];
}
