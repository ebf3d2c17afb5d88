/** Describes the spaces that earlier releases created. */
import { bucketStream, spaceNames } from "../core/contract/names.ts";

/**
 * The streams that a version without a stream record created. Versions 0.2.0 to 0.5.0 have the same ones.
 * Tested in test/spaces/lost-streams.slow.test.ts.
 */
export function streamsOfVersion(space: string, version: "0.1.0" | "0.2.0"): string[] {
  const { chat, dm, task, dlv, epj, epf, epe, epr, eptRequest, ept, epw, epc, wfj, srv, bucket } = spaceNames(space);
  const messaging = [bucket.presence, bucket.channels, bucket.membership, bucket.anycast, bucket.acl, bucket.members];
  const identity = [bucket.auth, bucket.sessions, bucket.issued, bucket.accepted];
  const buckets = [...messaging, ...identity, bucket.records, bucket.admission, bucket.leases].map(bucketStream);
  const first = [chat, dm, task, dlv, epj, epf, epe, epr, eptRequest, ept, epw, epc, wfj, ...buckets];
  return version === "0.1.0" ? first : [...first, srv, bucketStream(bucket.workflow)];
}
