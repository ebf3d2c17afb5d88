/**
 * The layout of every record in SV1, the binary encoding of Serving (`codec.ts`). The letter given to `c.record` is the
 * record's type tag. The order of fields, variants and enum values is the wire order. Times are epoch milliseconds, and
 * byte fields are hex strings in memory.
 *
 * A caller signs a `Send`, which the gateway stores in the space's serving stream as an "input". The service's
 * processor handles inputs in order, calls the "application" (the endpoint that runs operations) and commits an
 * `Active` record. Replies are inputs too, as are the passed deadlines that the "observer" loop reports.
 *
 * Fields that recur
 * - `input`, `correlation`, `resolution`: an input, identified by its position in the stream.
 * - `principal`, `service`, `application`: the number under which that name is registered. `target` is an application.
 * - `codec`: the number with which a binding names the payload's format.
 * - `commitment`: the SHA-256 digest of a command.
 */
import { hash } from "node:crypto";
import * as c from "../contract/codec.ts";

const { u8, u16, u64, bool } = c;

/** The only supported route profile, and the prefix of its routes. */
export const ROUTE_PROFILE = "/serving/v1";
/** The version of these layouts. A read is refused if its `Proof` names another. */
export const DEFINITION = 1;
export const MAX_PAYLOAD_BYTES = 64;
/** The most operations that a service can have pending. */
export const MAX_ACTIVE = 8;
/** The most inputs that one commit handles. */
export const MAX_COMMIT_INPUTS = 32;
/** The most that a binding may allow between a command's admission and its deadline. */
export const MAX_WAIT_MS = 86_400_000;
export const MAX_PROOF_LIFETIME_MS = 300_000;

const digest = c.fixed(32);
const publicKey = c.fixed(32);
const payload = c.inline(MAX_PAYLOAD_BYTES);
const realm = c.text(32);
/** The most operations that may be pending: for the service in a binding, and for one principal in a policy. */
const activeLimit = c.refine(u8, (limit) => limit <= MAX_ACTIVE);

/** A service's identity, written once. The realm is the space's name, and `ingress` is random. */
export const Configuration = c.record(
  "g",
  c.struct({ realm, ingress: u64, service: u64, administrator: u64, observer: u64 }),
);
export type Configuration = c.ValueOf<typeof Configuration>;

const bindingFields = {
  application: u64,
  codec: u16,
  profile: c.oneOf<typeof ROUTE_PROFILE>([ROUTE_PROFILE]),
  activeLimit,
  maxWaitMs: u64,
};

/** Which application handles a service's new operations. */
export const Binding = c.record("b", c.struct({ revision: u64, retired: bool, ...bindingFields }));
export type Binding = c.ValueOf<typeof Binding>;

/** A caller's Ed25519 key. It is valid while the actor has this lifecycle and has not been rotated. */
const Credential = c.struct({ publicKey, lifecycleUid: c.text(32), processEpoch: u64 });
export type Credential = c.ValueOf<typeof Credential>;

const policyFields = { command: bool, read: bool, activeLimit, credential: Credential };

/**
 * What one principal may do: `command` allows submitting and cancelling, and `read` allows queries. `epoch` rises with
 * each new credential. `previousKey` only serves to recognise a stale credential.
 */
export const Policy = c.record(
  "p",
  c.struct({ revision: u64, ...policyFields, epoch: u64, previousKey: c.optional(publicKey) }),
);
export type Policy = c.ValueOf<typeof Policy>;

const submitFields = { codec: u16, revision: u64, deadline: u64, payload };

/** The content that makes two `submit` commands identical. `revision` is the binding's, as the caller expects it. */
export const Submit = c.record("s", c.struct(submitFields));
export type Submit = c.ValueOf<typeof Submit>;

/** Identifies the pending operation that a call, reply or timeout is for. `correlation` is its `submit` input. */
const waitFields = { principal: u64, operation: u64, correlation: u64 };

const COMMANDS = {
  // From callers.
  submit: { operation: u64, ...submitFields },
  cancel: { operation: u64 },
  // From the administrator. `publish` and `retire` change the binding. `expire` discards a finished operation's result.
  publish: { expectedRevision: u64, ...bindingFields },
  retire: { expectedRevision: u64 },
  policy: { principal: u64, expectedRevision: u64, ...policyFields },
  expire: { principal: u64, operation: u64 },
  // From the application. `result` is empty if the reply was too large.
  reply: { ...waitFields, replyBytes: u64, result: payload },
  // From the timeout observer.
  timeout: { ...waitFields, observedAt: u64 },
} as const;

export const Command = c.record(
  "c",
  c.refine(c.union(COMMANDS), (command) => command.kind !== "reply" || isRetainedReply(command)),
);
export type Command = c.ValueOf<typeof Command>;
export type CommandOf<Kind> = Extract<Command, { readonly kind: Kind }>;

function isRetainedReply({ replyBytes, result }: { readonly replyBytes: number; readonly result: string }): boolean {
  return result.length === (replyBytes > MAX_PAYLOAD_BYTES ? 0 : replyBytes * 2);
}

/** The bytes that a caller signs. Each of its sequence numbers can be used for only one request. */
export const Send = c.record(
  "n",
  c.struct({ realm, ingress: u64, service: u64, principal: u64, epoch: u64, sequence: u64, command: Command }),
);
export type Send = c.ValueOf<typeof Send>;

/** A caller's input as stored: the signed bytes, then their signature. */
export const SignedSend = c.struct({ send: Send, signature: c.fixed(64) });
export type SignedSend = c.ValueOf<typeof SignedSend>;

/** A call to the application. */
export const Invocation = c.record("i", c.struct({ service: u64, target: u64, ...waitFields, ...submitFields }));
export type Invocation = c.ValueOf<typeof Invocation>;

/** An operation or rejection, with its key. Both kinds of key have 21 bytes (see `keys.ts`). */
const Entry = c.struct({ key: c.fixed(21), record: c.inline(194) });

/** A processor's latest commit: its progress through the inputs, the calls it must make, and the newest records. */
export const Active = c.record(
  "a",
  c.struct({
    /** The last input handled, and the number of inputs handled. */
    cursor: u64,
    inputs: u64,
    /** No operation has a higher ID. IDs usually increase, so this saves most checks for a duplicate. */
    highestOperation: u64,
    /** One slot for each pending operation, with the call to make to the application. */
    slots: c.list(Invocation, MAX_ACTIVE),
    /** The calls that this commit cancelled. */
    cancelled: c.list(Invocation, MAX_COMMIT_INPUTS),
    /** The operations that hold the slots. They are stored only here. */
    pending: c.list(Entry, MAX_ACTIVE),
    /** This commit's outcomes and rejections, which may not be under their own keys yet. */
    final: c.list(Entry, MAX_COMMIT_INPUTS + MAX_ACTIVE),
  }),
);
export type Active = c.ValueOf<typeof Active>;
export const NO_ACTIVITY: Active = {
  cursor: 0,
  inputs: 0,
  highestOperation: 0,
  slots: [],
  cancelled: [],
  pending: [],
  final: [],
};

export const PHASES = ["pending", "completed", "cancelled", "timed_out", "failed"] as const;
export type Phase = (typeof PHASES)[number];

const OperationFields = c.struct({
  operation: u64,
  target: u64,
  bindingRevision: u64,
  codec: u16,
  policyRevision: u64,
  commitment: digest,
  deadline: u64,
  correlation: u64,
  phase: c.oneOf([...PHASES, "expired"]),
  /** The input that ended or expired the operation. Absent while pending, or if the processor forced the timeout. */
  resolution: c.optional(u64),
  replyBytes: c.optional(u64),
  result: payload,
});
export type Operation = c.ValueOf<typeof OperationFields>;
export const Operation = c.record("o", c.refine(OperationFields, isConsistent));

function isConsistent({ phase, resolution, replyBytes, result }: Operation): boolean {
  if (phase !== "timed_out" && (phase === "pending") !== (resolution === undefined)) return false;
  if (replyBytes === undefined) return phase !== "completed" && phase !== "failed" && result === "";
  return phase === (replyBytes > MAX_PAYLOAD_BYTES ? "failed" : "completed") && isRetainedReply({ replyBytes, result });
}

/** The values that a rejection was based on. Tags 21 to 24 are reserved for interfaces that Cotal does not have. */
const Witness = c.union({
  none: {},
  policy: { revision: u64, command: bool, read: bool, epoch: u64 },
  revision: { expected: u64, current: u64 },
  commitments: { original: digest, submitted: digest },
  active: { count: u8, limit: u8 },
  codec: { bound: u16, submitted: u16 },
  deadline: { deadline: u64, now: u64, maxWaitMs: c.optional(u64) },
  wait: { target: u64, correlation: u64 },
});
export type Witness = c.ValueOf<typeof Witness>;

export const REJECTION_REASONS = [
  "malformed",
  "unauthorized",
  "policy_denied",
  "stale_epoch",
  "operation_conflict",
  "not_published",
  "revision_mismatch",
  "codec_mismatch",
  "deadline_out_of_range",
  "quota_exceeded",
  "service_busy",
  "unknown_operation",
  "operation_pending",
  "wait_closed",
  "wait_mismatch",
] as const;
export type RejectionReason = (typeof REJECTION_REASONS)[number];

/** The kind of a rejected command, or `unknown` if the input is malformed. */
export const FAMILIES = ["unknown", ...(Object.keys(COMMANDS) as Command["kind"][])] as const;

/** Evidence that the processor rejected an input. */
export const Rejection = c.record(
  "e",
  c.struct({
    reason: c.oneOf(REJECTION_REASONS),
    input: u64,
    family: c.oneOf(FAMILIES),
    /** The operation or principal that the command named, and the revision or correlation that it expected. */
    subject: c.optional(u64),
    generation: c.optional(u64),
    commitment: digest,
    /** Why the input is malformed. Empty for other rejections. */
    cause: c.text(64),
    witness: Witness,
  }),
);
export type Rejection = c.ValueOf<typeof Rejection>;

/** `follow` streams an operation's status, `disposition` reads a rejection, and `observe` traces a signed request. */
const Query = c.union({
  status: { operation: u64 },
  result: { operation: u64 },
  follow: { operation: u64 },
  disposition: { input: u64 },
  observe: { signed: SignedSend },
});
export type Query = c.ValueOf<typeof Query>;

export const Read = c.record("r", c.struct({ service: u64, query: Query }));
export type Read = c.ValueOf<typeof Read>;

/** The bytes that a caller signs to authorise one read. `audience` is the service's ingress. */
export const Proof = c.record(
  "z",
  c.struct({
    definition: u16,
    realm,
    principal: u64,
    epoch: u64,
    role: c.oneOf(["caller", "administrator", "observer"]),
    audience: u64,
    expires: u64,
    readDigest: digest,
  }),
);
export type Proof = c.ValueOf<typeof Proof>;

export const sha256 = (data: Uint8Array | string): string => hash("sha256", data);

export const commandCommitment = (submit: Submit): string => sha256(c.encode(Submit, submit));

const FRAME_DOMAIN = Buffer.from("transit.serving.input.v1\0");
/** The commitment in a rejection. It covers the input's raw bytes (`frame`), which may not decode to a command. */
export const frameCommitment = (frame: Uint8Array): string => sha256(Buffer.concat([FRAME_DOMAIN, frame]));
