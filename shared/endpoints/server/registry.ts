/**
 * Lists a space's registered endpoint instances, one page at a time.
 *
 * A record does not prove liveness: a killed instance keeps its last reported state.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { parseJson } from "../../core/contract/json.ts";
import { leaderLast, rowPage } from "../../core/broker/storage/reads.ts";
import { kvKey } from "../../core/contract/broker-subjects.ts";
import { bucketStream, spaceNames } from "../../core/contract/names.ts";
import { parseRecordKey, recordFilter, recordKey } from "../rows/record-kinds.ts";
import { RegistrationSpec, RegistrationStatus } from "../rows/instances.ts";
import type { ListedEndpoint } from "../contract/registry.ts";

/** `store` is a connection to the space's store account. */
type Registry = { readonly store: NatsConnection; readonly space: string };

const PAGE_SIZE = 200;

export type RegistryPage = {
  readonly endpoints: ListedEndpoint[];
  /** Absent on the last page. */
  readonly cursor?: number;
};

/** Returns up to `maxBytes` of JSON. The first entry is included even if it is larger. */
export async function registryPage(
  { store, space }: Registry,
  cursor: number | undefined,
  maxBytes: number,
): Promise<RegistryPage> {
  const page = await rowPage(store, spaceNames(space).bucket.records, {
    filter: recordFilter("svc", "spec"),
    limit: PAGE_SIZE,
    ...(cursor === undefined ? {} : { cursor }),
  });
  const entries: ListedEndpoint[] = [];
  let bytes = 0;
  for (const row of page.rows) {
    const instanceId = parseRecordKey(row.key)?.values.instanceId;
    const spec = RegistrationSpec.safeParse(row.kind === "value" ? parseJson(row.data) : undefined).data;
    if (spec === undefined || instanceId === undefined) continue;
    const entry = toEntry(spec, instanceId, row.seq, await readStatus({ store, space }, spec.endpoint, instanceId));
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

/** Call this after reading the registration (`spec`), so that the status is at least as recent. */
async function readStatus(
  { store, space }: Registry,
  endpoint: string,
  instanceId: string,
): Promise<RegistrationStatus | undefined> {
  const bucket = spaceNames(space).bucket.records;
  const subject = kvKey(bucket, recordKey("svc", { endpoint, instanceId }, "status"));
  const entry = await leaderLast(store, bucketStream(bucket), subject);
  return RegistrationStatus.safeParse(entry === undefined ? undefined : parseJson(entry.data)).data;
}
