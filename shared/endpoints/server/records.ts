/** Reads an endpoint's record, which is stored under two keys or "halves": `spec` and `status` (§13.4). */
import type { z } from "zod";
import { type BucketContext, type Row, bucketOf } from "../../core/broker/storage/bucket.ts";
import type { EndpointRecord } from "../contract/records.ts";
import { endpointToken } from "../contract/wire/names.ts";
import { REMOTE_MANAGER, RegistrationSpec, RegistrationStatus } from "../rows/instances.ts";
import { INSTANCE_KIND, type RecordRef, SpecRow, StatusRow, endpointRecordKey } from "../rows/records.ts";

type Halves<Spec, Status> = {
  readonly spec: Row<Spec> | undefined;
  readonly status: Row<Status> | undefined;
};
/** The halves of a record whose kind the endpoint defines, as opposed to an instance's registration. */
export type CustomHalves = Halves<z.infer<typeof SpecRow>, z.infer<typeof StatusRow>>;

/** Reads the status first, and both from the leader, so the status never describes a newer spec than the one read. */
export async function readHalves<Spec, Status>(
  context: BucketContext,
  ref: RecordRef,
  specSchema: z.ZodType<Spec>,
  statusSchema: z.ZodType<Status>,
): Promise<Halves<Spec, Status>> {
  const records = bucketOf(context, "records");
  const status = await records.read(endpointRecordKey(ref, "status"), statusSchema);
  return { status, spec: await records.read(endpointRecordKey(ref, "spec"), specSchema) };
}

export function mergeHalves(id: string, { spec, status }: CustomHalves): EndpointRecord | undefined {
  if (spec === undefined) return undefined;
  const record = { id, spec: spec.value.value, specRevision: spec.revision, statusRevision: 0 };
  // A status with another `uid` belongs to a deleted record with the same id.
  if (status?.value.uid !== spec.value.uid) return record;
  const { value, observedSpecRevision } = status.value;
  return { ...record, status: value, statusRevision: status.revision, observedSpecRevision };
}

export async function readRecord(store: BucketContext, ref: RecordRef): Promise<EndpointRecord | undefined> {
  if (ref.kind !== INSTANCE_KIND) return mergeHalves(ref.id, await readHalves(store, ref, SpecRow, StatusRow));
  const { spec, status } = await readHalves(store, ref, RegistrationSpec, RegistrationStatus);
  if (spec === undefined) return undefined;
  const observed = status && { status: status.value, observedSpecRevision: status.value.observedSpecRevision };
  return {
    id: ref.id,
    spec: spec.value,
    specRevision: spec.revision,
    statusRevision: status?.revision ?? 0,
    ...observed,
  };
}

/** Returns the owner from the endpoint's first registration (`svc` record), since all but remote managers have the same owner. */
export async function endpointOwner(context: BucketContext, endpoint: string): Promise<string | undefined> {
  const request = { filter: `svc.${endpointToken(endpoint)}.*.spec`, limit: 1, via: "leader" } as const;
  for await (const { value } of bucketOf(context, "records").scan(RegistrationSpec, request)) {
    if (value.endpoint === endpoint && value.endpointType !== REMOTE_MANAGER) return value.owner;
  }
  return undefined;
}
