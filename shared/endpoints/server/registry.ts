/**
 * Lists a space's registered endpoint instances, one page at a time.
 *
 * A record does not prove liveness: a killed instance keeps its last reported state.
 */
import { type BucketContext, bucketOf } from "../../core/broker/storage/bucket.ts";
import { streamState } from "../../core/broker/streams/ensure.ts";
import { endpointToken } from "../contract/wire/names.ts";
import { parseJson } from "../../core/contract/json.ts";
import { parseRecordKey, recordFilter, recordKey } from "../rows/record-kinds.ts";
import { REMOTE_MANAGER, RegistrationSpec, RegistrationStatus } from "../rows/instances.ts";
import type { ListedEndpoint } from "../contract/registry.ts";

const PAGE_SIZE = 200;

export type RegistryPage = {
  readonly endpoints: ListedEndpoint[];
  /** Absent on the last page. */
  readonly cursor?: number;
};

/** Returns up to `maxBytes` of JSON. The first entry is included even if it is larger. */
export async function registryPage(
  context: BucketContext,
  cursor: number | undefined,
  maxBytes: number,
  instancesOf?: string,
): Promise<RegistryPage> {
  const records = bucketOf(context, "records");
  const filter = recordFilter("svc", "spec");
  const rows =
    instancesOf === undefined
      ? { filter }
      : ({ filter: filter.replace("*", endpointToken(instancesOf)), via: "leader" } as const);
  const brokerTime = instancesOf === undefined ? undefined : (await streamState(context.store, records.stream)).atMs;
  const page = await records.page({ ...rows, limit: PAGE_SIZE, cursor });
  const entries: ListedEndpoint[] = [];
  let bytes = 0;
  for (const row of page.rows) {
    const instanceId = parseRecordKey(row.key)?.values.instanceId;
    const spec = RegistrationSpec.safeParse(row.kind === "value" ? parseJson(row.data) : undefined).data;
    if (spec === undefined || instanceId === undefined || spec.endpointType === REMOTE_MANAGER) continue;
    // The status is read after the registration, so that it is at least as recent.
    const status = await records.readIfValid(
      recordKey("svc", { endpoint: spec.endpoint, instanceId }, "status"),
      RegistrationStatus,
    );
    const entry = toEntry(spec, instanceId, row.seq, status?.value);
    if (brokerTime !== undefined) entry.stateAgeMs = Math.max(0, brokerTime - (status?.timeMs ?? brokerTime));
    bytes += Buffer.byteLength(JSON.stringify(entry));
    // The cursor is a sequence: the next page begins at the row that did not fit.
    if (bytes > maxBytes && entries.length > 0) return { endpoints: entries, cursor: row.seq };
    entries.push(entry);
  }
  return { endpoints: entries, ...(page.cursor === undefined ? {} : { cursor: page.cursor }) };
}

function toEntry(
  { endpoint, owner, clusterDigests, protocol }: RegistrationSpec,
  instanceId: string,
  registrationRevision: number,
  status: RegistrationStatus | undefined,
): ListedEndpoint {
  return {
    endpoint,
    instanceId,
    owner,
    registrationRevision,
    clusterDigests,
    protocol,
    ...(status === undefined ? {} : { epoch: status.epoch, state: status.state }),
  };
}
