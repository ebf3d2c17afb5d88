/**
 * The format of a backup directory.
 *
 * - `backup.json`: the manifest. It is written last, so a backup without it is incomplete.
 * - `dev-person`: the name of the development issuer's user, if there is one.
 * - `owner.secret`: the secret that owner tokens are derived from. It grants no access.
 * - `<part>.jsonl`: one line per message or KV row, in stream order.
 * - `consumers.jsonl`: the position of each durable consumer.
 * - `goals.jsonl`: each decision on a submission, and its result.
 * - `markers.jsonl`: the fan-out position of each member group.
 * - `a2a-callers.jsonl`, `conversations.jsonl`, `files.jsonl`, `publications.jsonl`, `requests.jsonl`,
 *   `request-totals.jsonl`, `role-limits.jsonl`, `service-grants.jsonl`, `serving.jsonl`, `workflows.jsonl`: see their sources in `cli/backup`.
 *
 * Invariants
 * 1. The manifest has a digest of every file, and one of its own content.
 * 2. A line has everything needed to republish its message, without `Nats-*` control headers.
 * 3. A backup contains no credentials, signing keys or sessions, so a restore cannot revive revoked ones. The
 *    exception is a restore that is asked to keep the tokens of A2A callers.
 */
import { z } from "zod";
import { canonicalDigest } from "../core/contract/canonical.ts";
import { CotalError, ErrorCode, Outcome } from "../core/contract/errors.ts";
import { parseJson } from "../core/contract/json.ts";
import { type SpaceNames, bucketStream } from "../core/contract/names.ts";
import { MarkerRow } from "../messaging/rows.ts";
import { AuthMode } from "../core/contract/space-settings.ts";

export const MANIFEST = "backup.json";
export const OWNER_SECRET = "owner.secret";
export const DEV_PERSON = "dev-person";
export const CONSUMERS = "consumers.jsonl";
export const MARKERS = "markers.jsonl";

/** Streams restored at their original sequences: posts, direct messages, role requests and members' copies of posts. */
export const CONTENT = ["chat", "dm", "task", "dlv"] as const;
export type Content = (typeof CONTENT)[number];

/**
 * KV buckets in a backup. `records`, `auth` and `acl` determine who is enrolled again. A restore copies `channels`, and
 * moves the rows of `members` to the new lifecycles.
 */
export const ROWS = ["members", "channels", "acl", "auth", "records"] as const;
export type Rows = (typeof ROWS)[number];

export type Part = Content | Rows;
export const partFile = (part: Part): string => `${part}.jsonl`;

/** The stream that a part is read from and written to. */
export function partStream(names: SpaceNames, part: Part): string {
  switch (part) {
    case "chat":
    case "dm":
    case "task":
    case "dlv":
      return names[part];
    default:
      return bucketStream(names.bucket[part]);
  }
}

const count = z.number().int().nonnegative().max(Number.MAX_SAFE_INTEGER);

/** A stored message. */
export const Line = z.strictObject({
  seq: count,
  /** When the broker stored it, in epoch milliseconds. Informational: timestamps cannot be restored. */
  at: count,
  subject: z.string().min(1),
  headers: z.array(z.tuple([z.string(), z.array(z.string())])).optional(),
  /** Base64. */
  data: z.string(),
});
export type Line = z.infer<typeof Line>;

/** A durable consumer of a content stream. */
export const ConsumerLine = z.strictObject({
  part: z.enum(CONTENT),
  name: z.string(),
  /** The sequence to resume at. Earlier messages were acknowledged or were not for this consumer. */
  next: count,
  /** Number of undelivered or unacknowledged messages. An inbox without consumers has no count. */
  owed: count.optional(),
  /** Set if the inbox is restored without consumers, because a cluster could not replicate those of every inbox. */
  asleep: z.literal(true).optional(),
});
export type ConsumerLine = z.infer<typeof ConsumerLine>;

/**
 * A member group's fan-out marker and its sequence in the `dlv` stream. A restore drops the members' copies of posts
 * that follow the marker, and fan-out writes them again.
 */
export const MarkerLine = z.strictObject({ group: count, seq: count, row: MarkerRow });
export type MarkerLine = z.infer<typeof MarkerLine>;

const File = z.strictObject({ name: z.string(), sha256: z.string(), bytes: count, lines: count });
export type File = z.infer<typeof File>;

/** A stream's limits (`maxAge` is in nanoseconds), last sequence and number of backed-up messages. */
const Store = z.strictObject({
  maxAge: count,
  maxPerSubject: z.number().int(),
  lastSeq: count,
  messages: count,
});
export type Store = z.infer<typeof Store>;

const Body = z.strictObject({
  v: z.literal(1),
  space: z.string(),
  auth: AuthMode.exclude(["open"]),
  replicas: z.union([z.literal(1), z.literal(3)]),
  groups: z.number().int().min(1),
  /** Start and end of the backup, in epoch milliseconds. */
  began: count,
  ended: count,
  brokerVersion: z.string(),
  /** How many migrations the space and its ledger had had. Absent if neither had any, so that their own release can restore it. */
  dataVersions: z.strictObject({ space: count, ledger: count }).optional(),
  stores: z.record(z.enum(CONTENT), Store),
  files: z.array(File),
});
type Body = z.infer<typeof Body>;
export const Manifest = Body.extend({ digest: z.string() });
export type Manifest = z.infer<typeof Manifest>;

export const hasFile = ({ files }: Manifest, file: string): boolean => files.some(({ name }) => name === file);

export function sealManifest(body: Body): Manifest {
  return { ...body, digest: canonicalDigest(body) };
}

/** Parses a manifest; throws `failed-precondition` for one that is damaged or was changed. */
export function parseManifest(text: string): Manifest {
  const parsed = Manifest.safeParse(parseJson(text));
  if (!parsed.success) throw damagedBackup(`${MANIFEST} is invalid, or is from a newer version of Cotal`);
  const { digest, ...body } = parsed.data;
  if (canonicalDigest(body) !== digest) throw damagedBackup(`${MANIFEST} does not match its digest`);
  return parsed.data;
}

export function damagedBackup(reason: string): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `cannot use this backup: ${reason}`, {
    outcome: Outcome.NotExecuted,
    next: "nothing was restored; use another copy of the backup",
  });
}
