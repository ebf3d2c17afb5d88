/**
 * Reads and writes an endpoint instance's two KV rows: `svc.<endpoint>.<instanceId>.spec` holds its owner and contract
 * digests, and `.status` holds its epoch and state, such as "ready".
 *
 * Invariants
 * 1. Callers cache a contract by the spec's KV revision (the registration revision), so an equal spec is not rewritten.
 * 2. A status from an older epoch is rejected, so a superseded process cannot overwrite its successor's.
 */
import { type BucketContext, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { canonicalJson } from "../../../shared/core/contract/canonical.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { PROTOCOL_VERSION } from "../../../shared/endpoints/contract/schema/descriptor.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { RegistrationSpec, RegistrationStatus } from "../../../shared/endpoints/rows/instances.ts";
import type { SpaceContext } from "../context.ts";
import type { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";

type Store = Pick<SpaceContext, "space" | "store" | "names" | "writer">;

export type Instance = {
  readonly endpoint: EndpointName;
  readonly instanceId: string;
  /** The serving principal's owner token. */
  readonly owner: string;
  readonly endpointType?: string;
};

/**
 * Registers an instance of a built-in endpoint, and returns its spec's revision. The contract is published first, so
 * that the spec's digests always resolve.
 */
export async function registerInstance(
  store: Store & Pick<SpaceContext, "builtins">,
  instance: Instance,
): Promise<number> {
  const { endpoint, instanceId, owner, endpointType } = instance;
  const spec = specOf(endpoint, owner, await store.builtins.publish(endpoint));
  return writeSpec(store, instanceId, { ...spec, ...(endpointType && { endpointType }) });
}

export function specOf(endpoint: string, owner: string, clusterDigests: readonly string[]): RegistrationSpec {
  return RegistrationSpec.parse({
    endpoint,
    owner,
    clusterDigests: clusterDigests.toSorted(),
    protocol: { v: PROTOCOL_VERSION },
  });
}

/** Returns the spec's revision. */
export async function writeSpec(store: Store, instanceId: string, spec: RegistrationSpec): Promise<number> {
  const records = bucketOf(store, "records");
  const key = recordKey("svc", { endpoint: spec.endpoint, instanceId }, "spec");
  await records.update(key, (current) => {
    const storedEpoch = RegistrationSpec.safeParse(current).data?.epoch ?? 0;
    if (spec.epoch !== undefined && storedEpoch > spec.epoch) throw superseded(spec.epoch, storedEpoch);
    return current !== undefined && canonicalJson(current) === canonicalJson(spec) ? undefined : spec;
  });
  const row = await records.get(key);
  if (row !== undefined) return row.revision;
  throw new CotalError(ErrorCode.Internal, "the registration that was just written is gone", {
    outcome: Outcome.Unknown,
    next: "run cotal doctor: the store has lost a row",
  });
}

/** Returns `undefined` if the instance's spec is missing or invalid. */
export const readSpec = (store: BucketContext, endpoint: string, instanceId: string) =>
  bucketOf(store, "records").readIfValid(recordKey("svc", { endpoint, instanceId }, "spec"), RegistrationSpec);

export async function writeStatus(
  store: Store,
  { endpoint, instanceId }: { readonly endpoint: string; readonly instanceId: string },
  status: RegistrationStatus,
): Promise<void> {
  await bucketOf(store, "records").update(recordKey("svc", { endpoint, instanceId }, "status"), (current) => {
    const before = RegistrationStatus.safeParse(current).data;
    if (before !== undefined && before.epoch > status.epoch) throw superseded(status.epoch, before.epoch);
    return { ...status };
  });
}

function superseded(epoch: number, storedEpoch: number): CotalError {
  return new CotalError(ErrorCode.Expired, `epoch ${epoch} of this instance was superseded by epoch ${storedEpoch}`, {
    outcome: Outcome.NotExecuted,
    next: "stop this process: another one has taken its place",
  });
}
