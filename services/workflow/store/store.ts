/** The buckets that the workflow host uses. */
import type { NatsConnection } from "@nats-io/transport-node";
import { type BucketKey, spaceNames } from "../../../shared/core/contract/names.ts";
import { type Bucket, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import type { Watch } from "../../../shared/workflows/rows/runs.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";

export type Store = Readonly<Record<"workflow" | "records" | "admission" | "acl", Bucket>> & {
  readonly nc: NatsConnection;
  readonly space: string;
};

export function openStore(nc: NatsConnection, space: string): Store {
  const open = (bucket: BucketKey): Bucket => bucketOf({ store: nc, space }, bucket);
  return {
    nc,
    space,
    workflow: open("workflow"),
    records: open("records"),
    admission: open("admission"),
    acl: open("acl"),
  };
}

/** Describes a wait for a change to the matching rows after the given revision. */
export function watchRows(bucket: Bucket, filter: string, after: number): Watch {
  return { stream: bucket.stream, filter: bucket.subject(filter), after };
}

export const lastPost = async ({ nc, space }: Store): Promise<number> =>
  (await streamState(nc, spaceNames(space).chat)).lastSeq;
