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
import { isConflict } from "../../../shared/core/broker/errors.ts";
import { readJson } from "../../../shared/core/broker/storage/json-rows.ts";
import type { TypedRow } from "../../../shared/core/broker/storage/typed-rows.ts";
import type { RecordAnswer, RecordArgs } from "../../../shared/endpoints/contract/records.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { type CotalError, ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { encodeJson } from "../../../shared/core/contract/json.ts";
import { bucketStream } from "../../../shared/core/contract/names.ts";
import type { RecordHalf } from "../../../shared/endpoints/rows/record-kinds.ts";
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
import { assertCurrentInstance } from "./current-instance.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

export async function recordCommand(context: SpaceContext, caller: Caller, args: RecordArgs): Promise<RecordAnswer> {
  await assertCurrentInstance(context, caller, args);
  if (args.kind === INSTANCE_KIND) throw badRequest(`the record kind ${INSTANCE_KIND} is reserved`, "use another name");
  assertStorable(args);
  const before = await readHalves(context, args, SpecRow, StatusRow);
  const after = await apply(context, args, before).catch((error: unknown) => {
    throw isConflict(error) ? changed(args) : error;
  });
  const record = mergeHalves(args.id, after);
  return record === undefined ? {} : { record };
}

async function apply(context: SpaceContext, args: RecordArgs, halves: CustomHalves): Promise<CustomHalves> {
  if (args.op === "get") return halves;
  const { spec, status } = halves;
  const revision = args.op === "status" ? mergeHalves(args.id, halves)?.statusRevision : spec?.revision;
  if (args.revision !== (revision ?? 0)) throw changed(args);
  if (args.op === "spec") {
    const row = { v: 1, uid: spec?.value.uid ?? randomUUID(), value: args.value } as const;
    return { status, spec: await put(context, args, "spec", row, spec?.revision) };
  }
  if (spec === undefined) throw notExecuted(ErrorCode.NotFound, `the record ${args.kind}/${args.id} does not exist`);
  if (args.op === "delete") {
    await remove(context, args, "spec", spec.revision);
    // A leftover status is ignored (invariant 2), so removing it only frees space and a failure is harmless.
    if (status !== undefined) await remove(context, args, "status", status.revision).catch(() => undefined);
    return { spec: undefined, status: undefined };
  }
  const { value, observedSpecRevision } = args;
  if (observedSpecRevision > spec.revision) throw badRequest("observedSpecRevision is newer than the record's spec");
  const row = { ...spec.value, value, observedSpecRevision };
  return { spec, status: await put(context, args, "status", row, status?.revision) };
}

async function put<T>(
  { store, names, writer }: SpaceContext,
  ref: RecordRef,
  half: RecordHalf,
  value: T,
  revision: number | undefined,
): Promise<TypedRow<T>> {
  const { records } = names.bucket;
  const key = endpointRecordKey(ref, half);
  // A deleted key still has a delete marker, so creating it again is a compare-and-set on the marker's revision.
  const marker = revision === undefined ? await readJson(store, records, key) : undefined;
  const expected = marker?.deleted === true ? marker.revision : revision;
  const write = [bucketStream(records), kvKey(records, key), encodeJson(value)] as const;
  return { value, revision: await (expected === undefined ? writer.create(...write) : writer.cas(...write, expected)) };
}

function remove({ names, writer }: SpaceContext, ref: RecordRef, half: RecordHalf, revision: number): Promise<number> {
  const { records } = names.bucket;
  const subject = kvKey(records, endpointRecordKey(ref, half));
  const headers = { [Header.KvOperation]: "DEL" };
  return writer.cas(bucketStream(records), subject, new Uint8Array(), revision, { headers });
}

function changed({ kind, id }: RecordRef): CotalError {
  return notExecuted(
    ErrorCode.Conflict,
    `another write created or changed the record ${kind}/${id}`,
    "read it and try again",
  );
}
