/** The streams of the releases that kept no record of them. Tested in test/spaces/lost-streams.slow.test.ts. */
import { bucketStream, spaceNames } from "../../core/contract/names.ts";

/** Every space that has been set up has had these, since 0.1.0. */
export function firstStreams(space: string): string[] {
  const { chat, dm, task, dlv, epj, epf, epe, epr, eptRequest, ept, epw, epc, wfj, bucket } = spaceNames(space);
  const messaging = [bucket.presence, bucket.channels, bucket.membership, bucket.anycast, bucket.acl, bucket.members];
  const identity = [bucket.auth, bucket.sessions, bucket.issued, bucket.accepted];
  const buckets = [...messaging, ...identity, bucket.records, bucket.admission, bucket.leases].map(bucketStream);
  return [chat, dm, task, dlv, epj, epf, epe, epr, eptRequest, ept, epw, epc, wfj, ...buckets];
}
