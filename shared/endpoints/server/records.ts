/** Reads an endpoint's record, which is stored under two keys or "halves": `spec` and `status` (§13.4). */
import type { NatsConnection } from "@nats-io/transport-node";
import type { z } from "zod";
import { isKvTombstone, leaderNext } from "../../core/broker/storage/reads.ts";
import { type TypedRow, readTyped } from "../../core/broker/storage/typed-rows.ts";
import type { EndpointRecord } from "../contract/records.ts";
import { kvKey } from "../../core/contract/broker-subjects.ts";
import { parseJson } from "../../core/contract/json.ts";
import { type SpaceNames, bucketStream } from "../../core/contract/names.ts";
import { endpointToken } from "../contract/wire/names.ts";
import { RegistrationSpec, RegistrationStatus } from "../rows/instances.ts";
import { INSTANCE_KIND, type RecordRef, SpecRow, StatusRow, endpointRecordKey } from "../rows/records.ts";

type Store = { readonly store: NatsConnection; readonly names: SpaceNames };
type Halves<Spec, Status> = {
  readonly spec: TypedRow<Spec> | undefined;
  readonly status: TypedRow<Status> | undefined;
};
/** The halves of a record whose kind the endpoint defines, as opposed to an instance's registration. */
export type CustomHalves = Halves<z.infer<typeof SpecRow>, z.infer<typeof StatusRow>>;

/** Reads the status first, and both from the leader, so the status never describes a newer spec than the one read. */
export async function readHalves<Spec, Status>(
  { store, names }: Store,
  ref: RecordRef,
  specSchema: z.ZodType<Spec>,
  statusSchema: z.ZodType<Status>,
): Promise<Halves<Spec, Status>> {
  const status = await readTyped(store, names.bucket.records, endpointRecordKey(ref, "status"), statusSchema);
  return { status, spec: await readTyped(store, names.bucket.records, endpointRecordKey(ref, "spec"), specSchema) };
}

export function mergeHalves(id: string, { spec, status }: CustomHalves): EndpointRecord | undefined {
  if (spec === undefined) return undefined;
  const record = { id, spec: spec.value.value, specRevision: spec.revision, statusRevision: 0 };
  // A status with another `uid` belongs to a deleted record with the same id.
  if (status?.value.uid !== spec.value.uid) return record;
  const { value, observedSpecRevision } = status.value;
  return { ...record, status: value, statusRevision: status.revision, observedSpecRevision };
}

export async function readRecord(store: Store, ref: RecordRef): Promise<EndpointRecord | undefined> {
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

/** Returns the owner from the endpoint's first registration (`svc` record), since all have the same owner. */
export async function endpointOwner({ store, names }: Store, endpoint: string): Promise<string | undefined> {
  const { records } = names.bucket;
  const filter = kvKey(records, `svc.${endpointToken(endpoint)}.*.spec`);
  for (let from = 1; ;) {
    const row = await leaderNext(store, bucketStream(records), filter, from);
    if (row === undefined) return undefined;
    const spec = isKvTombstone(row.headers) ? undefined : RegistrationSpec.safeParse(parseJson(row.data)).data;
    if (spec?.endpoint === endpoint) return spec.owner;
    from = row.seq + 1;
  }
}
