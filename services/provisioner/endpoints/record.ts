/**
 * `record`: reads and writes a custom endpoint's own records (§13.4). A record has two halves, its spec and its status,
 * each under its own KV key.
 *
 * Invariants
 * 1. Every write is a compare-and-set on one key, also after a delete.
 * 2. A record exists while its spec does. Both halves carry a random `uid`, so a status left by an interrupted delete
 *    never joins a later record.
 */
import { randomUUID } from "node:crypto";
import { type Bucket, type Row, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { isConflict } from "../../../shared/core/broker/errors.ts";
import type { RecordAnswer, RecordArgs } from "../../../shared/endpoints/contract/records.ts";
import { type CotalError, ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import {
  INSTANCE_KIND,
  type RecordRef,
  SpecRow,
  StatusRow,
  endpointRecordKey,
} from "../../../shared/endpoints/rows/records.ts";
import { assertStorable } from "../../../shared/endpoints/contract/storable.ts";
import { type CustomHalves, mergeHalves, readHalves } from "../../../shared/endpoints/server/records.ts";
import type { SpaceContext } from "../context.ts";
import { asCurrentInstance } from "./current-instance.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

export function recordCommand(context: SpaceContext, caller: Caller, args: RecordArgs): Promise<RecordAnswer> {
  return asCurrentInstance(context, caller, args, (writer) => run({ ...context, writer }, args));
}

async function run(context: SpaceContext, args: RecordArgs): Promise<RecordAnswer> {
  if (args.kind === INSTANCE_KIND) throw badRequest(`the record kind ${INSTANCE_KIND} is reserved`, "use another name");
  assertStorable(args);
  const before = await readHalves(context, args, SpecRow, StatusRow);
  const after = await apply(bucketOf(context, "records"), args, before).catch((error: unknown) => {
    throw isConflict(error) ? changed(args) : error;
  });
  const record = mergeHalves(args.id, after);
  return record === undefined ? {} : { record };
}

async function apply(records: Bucket, args: RecordArgs, halves: CustomHalves): Promise<CustomHalves> {
  if (args.op === "get") return halves;
  const { spec, status } = halves;
  const [specKey, statusKey] = [endpointRecordKey(args, "spec"), endpointRecordKey(args, "status")];
  const revision = args.op === "status" ? mergeHalves(args.id, halves)?.statusRevision : spec?.revision;
  if (args.revision !== (revision ?? 0)) throw changed(args);
  if (args.op === "spec") {
    const row = { v: 1, uid: spec?.value.uid ?? randomUUID(), value: args.value } as const;
    return { status, spec: await put(records, specKey, row, spec) };
  }
  if (spec === undefined) throw notExecuted(ErrorCode.NotFound, `the record ${args.kind}/${args.id} does not exist`);
  if (args.op === "delete") {
    await records.delete(specKey, { ifRevision: spec.revision });
    // A leftover status is ignored (invariant 2), so removing it only frees space and a failure is harmless.
    if (status !== undefined) await records.delete(statusKey, { ifRevision: status.revision }).catch(() => undefined);
    return { spec: undefined, status: undefined };
  }
  const { value, observedSpecRevision } = args;
  if (observedSpecRevision > spec.revision) throw badRequest("observedSpecRevision is newer than the record's spec");
  const row = { ...spec.value, value, observedSpecRevision };
  return { spec, status: await put(records, statusKey, row, status) };
}

async function put<T extends object>(records: Bucket, key: string, value: T, found?: Row<unknown>): Promise<Row<T>> {
  // A deleted key still has a delete marker, so creating it again is a compare-and-set on the marker's revision.
  const marker = found === undefined ? await records.get(key) : undefined;
  const ifRevision = (marker?.deleted === true ? marker : found)?.revision;
  return { value, revision: await records.put(key, value, { ifRevision }) };
}

function changed({ kind, id }: RecordRef): CotalError {
  return notExecuted(
    ErrorCode.Conflict,
    `another write created or changed the record ${kind}/${id}`,
    "read it and try again",
  );
}
