/**
 * Names of a space's streams, buckets and durable consumers (§8). No other file constructs them.
 *
 * A per-lifecycle name ends in the lifecycle UID, so a successor never binds to its predecessor's consumers.
 */
import { ENDPOINT_LABEL, LIFECYCLE_UID, ROLE_TOKEN, SPACE_TOKEN } from "./grammar.ts";
import { badRequest } from "./errors.ts";
import { type Principal, dashForm, principal } from "./principals.ts";
import { keepStart } from "./shorten.ts";

/**
 * The streams and buckets of one space. `task` stores role requests, `dlv` each member's copies of channel posts and
 * `wfj` workflow journals. The `ep…` streams store the endpoint subjects listed in
 * `../../endpoints/contract/wire/data-subjects.ts`.
 */
export function spaceNames(space: string) {
  if (!SPACE_TOKEN.test(space)) {
    throw badRequest(
      `${JSON.stringify(keepStart(space, 60))} is not a space name`,
      "use 1 to 32 letters, digits, _ or -",
    );
  }
  return {
    chat: `CHAT_${space}`,
    dm: `DM_${space}`,
    task: `TASK_${space}`,
    dlv: `DLV_${space}`,
    epj: `EPJ_${space}`,
    epf: `EPF_${space}`,
    epe: `EPE_${space}`,
    epr: `EPR_${space}`,
    eptRequest: `EPT_REQ_${space}`,
    ept: `EPT_${space}`,
    epw: `EPW_${space}`,
    epc: `EPC_${space}`,
    wfj: `WFJ_${space}`,
    srv: `SRV_${space}`, // Commands sent over HTTP, and their outcomes.
    conv: `CONV_${space}`, // The conversations of model agents.
    files: objectStream(filesBucket(space)),
    bucket: {
      presence: `cotal_presence_${space}`,
      channels: `cotal_channels_${space}`, // Channel and space settings.
      membership: `cotal_membership_${space}`, // The membership feed, for display only.
      anycast: `cotal_anycast_${space}`, // Which role requests were taken or cancelled.
      records: `cotal_records_${space}`, // Lifecycle heads and endpoint registrations.
      auth: `cotal_auth_${space}`, // Grants, gates and credentials.
      sessions: `cotal_sessions_${space}`, // Two-way streams with endpoints.
      issued: `cotal_issued_${space}`, // Unused (§13.15).
      accepted: `cotal_accepted_${space}`, // Unused (§13.15).
      admission: `cotal_admission_${space}`, // Who started each workflow run, and what it may do.
      workflow: `cotal_workflow_${space}`, // Programs, results and schedules of workflow runs.
      acl: `cotal_acl_${space}`, // Each lifecycle's read list.
      members: `cotal_members_${space}`, // Durable memberships, which drive fan-out.
      leases: `cotal_leases_${space}`,
    },
  } as const;
}
export type SpaceNames = ReturnType<typeof spaceNames>;
export type BucketKey = keyof SpaceNames["bucket"];

/** True for the three streams whose history limit an operator may set (§8). */
export function hasHistoryLimit(stream: string): boolean {
  return /^(?:CHAT|DM|DLV)_/.test(stream);
}

export function bucketStream(bucket: string): string {
  return `KV_${bucket}`;
}

export function objectStream(bucket: string): string {
  return `OBJ_${bucket}`;
}

/** The object store that has the bytes of `artifact` parts (§5). */
export function filesBucket(space: string): string {
  return `cotal_files_${space}`;
}

/** The object store to which agent transcripts are uploaded for one manager instance (§8). */
export function transferBucket(space: string, instanceId: string): string {
  if (!LIFECYCLE_UID.test(instanceId)) throw badRequest("instance id is malformed");
  return `cotal_xfer_${space}_${instanceId}`;
}

/** A transcript's object name in a transfer bucket (§8), encoded as the NATS object store encodes names. */
export function transferObject(hex: string): string {
  if (!/^[0-9a-f]{64}$/.test(hex)) throw badRequest("a transcript name must be a SHA-256 digest in hex");
  // The 71 bytes take 96 characters with base64 padding, which Node's base64url omits.
  return Buffer.from(`sha256:${hex}`).toString("base64url").padEnd(96, "=");
}

/** `dm_<owner>-<actor>-<uid>` (§8). */
export function dmDurable(p: Principal, uid: string): string {
  return lifecycleDurable("dm", p, uid);
}

/** `dlv_<owner>-<actor>-<uid>` (§8). */
export function dlvDurable(p: Principal, uid: string): string {
  return lifecycleDurable("dlv", p, uid);
}

/** `chathist_<owner>-<actor>-<uid>`: the temporary consumer with which a standard client reads history (§8). */
export function historyConsumer(p: Principal, uid: string): string {
  return lifecycleDurable("chathist", p, uid);
}

/** The start of the stored names of a lifecycle's bucket watches. It keeps one client from naming another's. */
export const watchPrefix = (uid: string): string => `watch_${uid}_`;

/** `svc_<role>`: the consumer shared by all holders of a role (§8). */
export function roleDurable(role: string): string {
  if (!ROLE_TOKEN.test(role)) {
    throw badRequest(`${JSON.stringify(keepStart(role, 80))} is not a role`, "use 1 to 64 letters, digits, _ or -");
  }
  return `svc_${role}`;
}

/** `recw_<space>-<kind>`: the provisioner's consumer of endpoint instances' status reports (record kind `svc`). */
export function recordWriterDurable(space: string, kind: "svc"): string {
  if (!SPACE_TOKEN.test(space)) throw badRequest("not a space name", "use 1 to 32 letters, digits, _ or -");
  return `recw_${space}-${kind}`;
}

/** The buckets that the primary auth process scans. `ledger` means the auth bucket. */
export type ScannedStore = "ledger" | "records";

/** `scan_<space>-<store>`: the consumer that the primary auth process scans a store with. */
export function scannerConsumer(space: string, store: ScannedStore): string {
  if (!SPACE_TOKEN.test(space)) throw badRequest("not a space name", "use 1 to 32 letters, digits, _ or -");
  return `scan_${space}-${store}`;
}

export function scannedStream(space: string, store: ScannedStore): string {
  const { auth, records } = spaceNames(space).bucket;
  return bucketStream(store === "ledger" ? auth : records);
}

function lifecycleDurable(prefix: string, p: Principal, uid: string): string {
  if (!LIFECYCLE_UID.test(uid)) throw badRequest("lifecycle UID is malformed");
  return `${prefix}_${dashForm(principal(p.owner, p.actor))}-${uid}`;
}

/** Name of the lease held by the membership feed's writer (§8). */
export const FEED_DUTY = "membership";

/** All lease rows of one service. */
export function leaseGrant(service: string): string {
  if (!ENDPOINT_LABEL.test(service))
    throw badRequest(`${JSON.stringify(keepStart(service, 80))} is not a valid lease token`);
  return `lease.${service}.>`;
}

/** `lease.<service>.<duty>[.<n>]`: the key of the lease on a task (`duty`) that only one process may run. */
export function leaseKey(service: string, duty: string, n?: number): string {
  for (const token of [service, duty]) {
    if (!ENDPOINT_LABEL.test(token))
      throw badRequest(`${JSON.stringify(keepStart(token, 80))} is not a valid lease token`);
  }
  if (n !== undefined && (!Number.isSafeInteger(n) || n < 0))
    throw badRequest("a lease number must be a non-negative integer");
  return n === undefined ? `lease.${service}.${duty}` : `lease.${service}.${duty}.${n}`;
}

/** Maximum size of a value in the membership feed's bucket, including headers (§8). */
export const MAX_FEED_BYTES = 262_144;
