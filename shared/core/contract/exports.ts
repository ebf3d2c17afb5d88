/**
 * Cross-account exports: from a space's store account to its front account, and from the system account to both.
 *
 * Clients reach streams only through these exports: publishes, pulls from their own consumers, and acks. Never
 * export JetStream's INFO, CREATE, UPDATE, DELETE, PURGE or message-get subjects. The broker sends replies to any
 * subject the requester picks, and JetStream would execute a reply that reached one of those API subjects.
 */
import { jsAck, jsApi, kvAll, objectChunks, objectMeta, sys } from "./broker-subjects.ts";
import { spaceNames } from "./names.ts";
import { spaceSubjects } from "./subjects.ts";

export type StoreExport = {
  readonly name: string;
  readonly subject: string;
  readonly why: string;
  /** Whether a request can have several replies. The broker then keeps its route after the first. */
  readonly isBatched?: boolean;
};

/**
 * The store's messages on these subjects also reach subscribers in the front account. Only the broker can deliver a
 * stored message under its original subject, so this is how watches and history reach a standard client's inbox. NATS
 * wildcards cannot match `_INBOX_…`, so the patterns match by length: no message subject has fewer than four tokens.
 */
export const INBOX_EXPORTS = ["*.*", "*.*.*"] as const;

/**
 * Server statistics, which contain no account data. Every server replies, so the auth service can list the cluster's
 * servers when it becomes the primary, without needing a system credential that could expire. The provisioner and
 * `cotal doctor` use it to name a server that is missing.
 */
export const SYSTEM_EXPORT = { name: "servers", subject: sys.ping("STATSZ") } as const;

/**
 * The names of the store's streams, so that `cotal doctor` can find lost ones while no daemon serves. The request
 * changes nothing. In the front account it has another subject, because the broker answers the JetStream API there.
 */
export const streamNamesExport = (space: string) =>
  ({ name: "stream-names", subject: jsApi.streamNames, localSubject: `_STORE.${space}.stream.names` }) as const;

/** The streams that clients pull from: direct messages, members' copies of posts, role requests, and facts about submissions. */
export function pulledStreams(space: string): string[] {
  const { dm, dlv, task, epf } = spaceNames(space);
  return [dm, dlv, task, epf];
}

/** Returns the private services through which clients reach a store's streams. */
export function storeExports(space: string): StoreExport[] {
  const subjects = spaceSubjects(space);
  const names = spaceNames(space);
  const storedSubjects: [string, string][] = [
    ["chat", subjects.chatAll],
    ["inst", subjects.instAll], // Direct messages.
    ["svc", subjects.svcAll], // Role requests.
    ["epj", subjects.epjAll], // Submissions.
    ["epe", subjects.epeAll], // Endpoints' events.
    ["epr", subjects.eprAll], // Instances' status reports.
    ["ept", subjects.eptSchedule], // Requests to set a timer.
    ["presence", kvAll(names.bucket.presence)],
    // Object store uploads. A wildcard cannot match part of a bucket name, so each user's grant limits the bucket (§8).
    ["xfer-chunks", objectChunks("*", "*")],
    ["xfer-meta", objectMeta("*", "*")],
  ];
  return [
    ...storedSubjects.map(([name, subject]) => ({ name, subject, why: "captured publishes" })),
    ...pulledStreams(space).map((stream) => ({
      name: `next-${stream}`,
      subject: jsApi.next(stream, "*"),
      why: "pulls of a member's or endpoint's own durable",
      isBatched: stream !== names.epf,
    })),
    ...pulledStreams(space).map((stream) => ({
      name: `ack-${stream}`,
      subject: jsAck.stream(stream),
      why: "acks of those pulls",
    })),
  ];
}
