/** Every reason for which Serving refuses a request. The texts are fixed, so a refusal never echoes its input. */
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";

const CODES = {
  400: ErrorCode.BadRequest,
  401: ErrorCode.Unauthenticated,
  403: ErrorCode.PermissionDenied,
  404: ErrorCode.NotFound,
  408: ErrorCode.DeadlineExceeded,
  409: ErrorCode.Conflict,
  410: ErrorCode.Expired,
  413: ErrorCode.BadRequest,
  415: ErrorCode.BadRequest,
  421: ErrorCode.PermissionDenied,
  429: ErrorCode.ResourceExhausted,
  500: ErrorCode.Internal,
  501: ErrorCode.Unimplemented,
  503: ErrorCode.Unavailable,
  507: ErrorCode.ResourceExhausted,
} as const;

// Advice that several refusals give as their next step.
const LAYOUT = "compare the request with the Serving guide";
const RESEND = "send the same request again later";
const SIGN_AGAIN = "submit the operation again with a new sequence";
const REDISCOVER = "read the current binding, then send a new request";
const ONLY_HTTP = "use the command, read and discovery routes of /serving/v1";

export const REFUSALS = {
  // HTTP.
  unknown_route: [404, "there is no such route", ONLY_HTTP],
  table_unsupported: [501, "the Table profile is not supported", ONLY_HTTP],
  flight_unsupported: [501, "the Flight profile is not supported", ONLY_HTTP],
  browser_unsupported: [501, "the reactive browser profile is not supported", ONLY_HTTP],
  foreign_host: [421, "the gateway does not serve this host name", "add the name to COTAL_SERVING_HOSTS"],
  foreign_origin: [403, "this origin is not allowed", "omit the Origin header, or add it to COTAL_SERVING_ORIGINS"],
  unsupported_media_type: [415, "the body must be JSON", "set Content-Type to application/json"],
  body_too_large: [413, "the body is larger than 2048 bytes", LAYOUT],
  body_timeout: [408, "the body did not arrive in time", RESEND],
  malformed: [400, "the request does not have the expected fields", LAYOUT],
  // Encoding.
  unsupported_definition: [400, "the request is for another version of the encoding", LAYOUT],
  unknown_tag: [400, "a record has an unknown tag", LAYOUT],
  truncated: [400, "a record ends too early", LAYOUT],
  trailing_bytes: [400, "a record has bytes after its last field", LAYOUT],
  invalid_value: [400, "a field's value is out of range", LAYOUT],
  inline_too_long: [400, "a byte string is too long", "keep payloads within 64 bytes; send a reference to larger data"],
  // Identity and permissions.
  unknown_service: [404, "there is no such service or revision", "check the realm and service with cotal serving list"],
  foreign_audience: [401, "the request is addressed to another ingress", "use the ingress that discovery reports"],
  bad_signature: [401, "the signature is not valid for this principal", "check the key and the principal number"],
  stale_epoch: [401, "the credential epoch is not current", "use the epoch that cotal serving policy prints"],
  revoked: [401, "the caller's credential is no longer valid", "ask the operator to register a key again"],
  ineligible_role: [403, "this role cannot read over HTTP", "use the caller role"],
  read_mismatch: [401, "the proof is for a different read", "sign a new proof for each read"],
  proof_expired: [401, "the proof must expire within the next five minutes", "check the clock and sign a new proof"],
  grant_denied: [403, "the caller lacks the application's capability", "grant the actor the endpoint's name"],
  policy_denied: [403, "the service's policy does not allow this", "ask the operator to run cotal serving policy"],
  unauthorized: [403, "this sender may not use this command", "send only submit and cancel over HTTP"],
  // Acceptance and admission.
  sequence_conflict: [409, "this sequence was used for a different request", "sign again with an unused sequence"],
  too_many_requests: [429, "too many requests are in progress", RESEND],
  backlog_full: [429, "the service has too many unprocessed inputs", RESEND],
  storage_full: [507, "the service's storage quota is used up", "raise COTAL_SERVING_MAX_INPUTS or add broker storage"],
  operation_conflict: [409, "this operation ID was used with different content", "read its status, or use a new ID"],
  not_published: [409, "the service is retired or unpublished", "ask the operator to run cotal serving publish"],
  revision_mismatch: [409, "the expected revision is not the current one", "read the current revision and try again"],
  codec_mismatch: [409, "the binding uses another codec", REDISCOVER],
  deadline_out_of_range: [409, "the deadline has passed or exceeds the binding's longest wait", REDISCOVER],
  quota_exceeded: [409, "the caller has too many pending operations", SIGN_AGAIN],
  service_busy: [409, "the service has too many pending operations", SIGN_AGAIN],
  operation_pending: [409, "the operation is still pending", "wait until it ends"],
  wait_closed: [409, "the operation is not waiting for a reply", "read its status"],
  wait_mismatch: [409, "the input does not match the operation's wait", "read its status"],
  // Reads.
  unknown_operation: [404, "this caller has no such admitted operation", "check the ID, or resend the saved request"],
  unknown_input: [404, "this caller has no such record", "check the input, or resend the saved request"],
  result_not_completed: [409, "the operation has not completed", "read its status"],
  expired: [410, "the operator has expired this operation's outcome", "ask the application's owner for the result"],
  invalid_evidence: [500, "a stored record is invalid", "ask the operator to check the serving log"],
  unavailable: [503, "the service is unavailable", RESEND],
} as const satisfies Record<string, readonly [status: keyof typeof CODES, message: string, next: string]>;
/** Why a request was refused, such as `operation_conflict`. All values are in docs/reference/serving-refusals.md. */
export type Reason = keyof typeof REFUSALS;

/** Refusals that can also follow the acceptance of a command, so they do not prove that it had no effect. */
const INCONCLUSIVE: readonly Reason[] = [
  "unavailable",
  "invalid_evidence",
  "expired",
  "result_not_completed",
  "revoked",
  "stale_epoch",
  "grant_denied",
  "policy_denied",
];

/** A refused request. `evidence` holds further fields of the response, such as the record of a rejection. */
export class Refusal extends CotalError {
  readonly reason: Reason;
  /** The HTTP status code. */
  readonly status: number;
  readonly evidence: Readonly<Record<string, unknown>>;

  constructor(reason: Reason, evidence: Refusal["evidence"]) {
    const [status, message, next] = REFUSALS[reason];
    const outcome = INCONCLUSIVE.includes(reason) ? Outcome.Unknown : Outcome.NotExecuted;
    super(CODES[status], `${message} (${reason})`, { next, outcome });
    this.reason = reason;
    this.status = status;
    this.evidence = evidence;
  }
}

export const refuse = (reason: Reason, evidence: Refusal["evidence"] = {}): Refusal => new Refusal(reason, evidence);

export const isRefusal = (error: unknown, reason: Reason): error is Refusal =>
  error instanceof Refusal && error.reason === reason;

/** Route profiles (alternatives to `/serving/v1`) that the specification names but does not define. */
export const UNSUPPORTED_PROFILES: ReadonlyMap<string, Reason> = new Map([
  ["table", "table_unsupported"],
  ["flight", "flight_unsupported"],
  ["browser", "browser_unsupported"],
  ["reactive", "browser_unsupported"],
]);
