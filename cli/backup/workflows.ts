/**
 * Backs up and restores workflow runs and schedules.
 *
 * Invariants
 * 1. A run's row is saved before its program, records and journal, so those include everything that the row refers to.
 * 2. An unfinished run is restored as paused, because any steps that it took after the backup will repeat. Every
 *    admission moves to a `restored` key, where it grants nothing.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { leaderNext } from "../../shared/core/broker/storage/leader.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { streamState } from "../../shared/core/broker/streams/ensure.ts";
import { kvKey, kvKeyOf } from "../../shared/core/contract/broker-subjects.ts";
import { encodeJson, parseJson } from "../../shared/core/contract/json.ts";
import { bucketStream, spaceNames } from "../../shared/core/contract/names.ts";
import { recordFilter } from "../../shared/endpoints/rows/record-kinds.ts";
import {
  Activation,
  Admission,
  RUN_RECORD_KINDS,
  admissionKey,
  runRecordKey,
} from "../../shared/workflows/rows/records.ts";
import { RunRow, ScheduleRow, workflowKey } from "../../shared/workflows/rows/runs.ts";
import { Line, type Manifest } from "../../shared/backup/format.ts";
import { readLinesIfSaved } from "../../shared/backup/lines.ts";
import { lineOf, retryWhileLeaderless, storedMessages } from "../../shared/backup/messages.ts";
import type { Plan } from "../../shared/backup/plan.ts";
import { isPruned } from "../../shared/core/broker/storage/stored-headers.ts";
import { lastSeqIfThere } from "./last-sequence.ts";

export const WORKFLOWS_FILE = "workflows.jsonl";

/** The assignment of a run that cannot move. After a restore, it could make the run wait for a manager that no longer exists. */
const FixedAssignment = z.object({ location: z.object({ source: z.never().optional() }) });

export async function* workflowLines(nc: NatsConnection, space: string): AsyncGenerator<Line> {
  const { bucket, wfj: journalStream } = spaceNames(space);
  if ((await lastSeqIfThere(nc, bucketStream(bucket.workflow))) === 0) return;
  for (const filter of workflowKey.families) yield* rowLines(nc, bucket.workflow, filter);
  for (const kind of RUN_RECORD_KINDS) yield* rowLines(nc, bucket.records, runRecordKey(kind, ">"));
  yield* rowLines(nc, bucket.admission, ">");
  const { firstSeq, lastSeq } = await retryWhileLeaderless(() => streamState(nc, journalStream));
  for await (const entry of storedMessages(nc, journalStream, Math.max(1, firstSeq), lastSeq)) yield lineOf(entry);
  for await (const line of rowLines(nc, bucket.records, recordFilter("assignment")))
    if (!FixedAssignment.safeParse(parseJson(Buffer.from(line.data, "base64"))).success) yield line;
  // These follow the journal, so that they have the work of all its steps. A pack is written before the row that names
  // it, and removed after, so a scan in the order of writing finds the pack of each row that it finds.
  yield* rowLines(nc, bucket.records, recordFilter("taskwork"));
}

/** A row that changes during the scan is saved again, and the restore keeps its last value. */
async function* rowLines(nc: NatsConnection, bucket: string, filter: string): AsyncGenerator<Line> {
  const next = (seq: number) =>
    retryWhileLeaderless(() => leaderNext(nc, bucketStream(bucket), kvKey(bucket, filter), seq));
  for (let entry = await next(1); entry !== undefined; entry = await next(entry.seq + 1)) {
    if (!isPruned(entry.headers)) yield lineOf(entry);
  }
}

/** Writes into empty streams. */
export async function restoreWorkflows(
  nc: NatsConnection,
  folder: string,
  manifest: Manifest,
  plan: Plan,
): Promise<void> {
  const { bucket, wfj: journalStream } = spaceNames(manifest.space);
  const { append } = createWriter({ nc });
  const newUids = new Map([...plan.enrolled.values()].map(({ previousUid, uid }) => [previousUid, uid]));
  const withNewStarter = <Row extends { starterUid: string }>(row: Row): Row => ({
    ...row,
    starterUid: newUids.get(row.starterUid) ?? row.starterUid,
  });
  const runs = new Map<string, RunRow>();
  const fencingTokens = new Map<string, number>();
  for await (const { subject, data: base64 } of readLinesIfSaved(folder, manifest, WORKFLOWS_FILE, Line)) {
    const data = Buffer.from(base64, "base64");
    const value = parseJson(data);
    const name = [bucket.workflow, bucket.records, bucket.admission].find(
      (each) => kvKeyOf(each, subject) !== undefined,
    );
    // A subject outside the buckets belongs to a run's journal.
    if (name === undefined) {
      const activation = Activation.safeParse(value).data;
      if (activation !== undefined) fencingTokens.set(activation.run, activation.fencingToken);
      await append(journalStream, subject, data);
      continue;
    }
    const [run, admission] = [RunRow.safeParse(value).data, Admission.safeParse(value).data];
    const target = admission === undefined ? subject : kvKey(name, admissionKey("restored", admission.runId));
    const schedule = ScheduleRow.safeParse(value).data;
    // Run rows are written last, once the journal's fencing tokens are known. Only a key's last value counts.
    runs.delete(subject);
    if (run === undefined)
      await append(bucketStream(name), target, schedule ? encodeJson(withNewStarter(schedule)) : data);
    else runs.set(subject, withNewStarter(run));
  }
  for (const [subject, run] of runs) {
    await append(bucketStream(bucket.workflow), subject, encodeJson(restoredRun(run, fencingTokens.get(run.runId))));
  }
}

function restoredRun({ host: _host, wake: _wake, ...run }: RunRow, journalToken = 0): RunRow {
  const paused = {
    code: "restored",
    message: "the space was restored from a backup, so any steps that the run took after the backup will repeat",
    next: `continue with cotal run resume ${run.runId}, or cancel the run; for a run of someone else, the operator adds --operator`,
  };
  // The journal was saved after the row, so it may record a later takeover, whose token the next driver must exceed.
  const fencingToken = Math.max(run.fencingToken, journalToken);
  return { ...run, fencingToken, restored: true, ...(run.end === undefined && { paused }) };
}
