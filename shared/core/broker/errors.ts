/**
 * Converts broker and nats.js errors to `CotalError`s.
 *
 * Invariants
 * 1. Errors are classified by JavaScript class and error number, never by message, which can change between releases.
 * 2. A rejection has the outcome "not executed". A timeout or lost connection has the outcome "unknown" (§13.3).
 * 3. The server's description of a failed compare-and-set is dropped. It contains the last sequence of a subject that
 *    may belong to someone else.
 */
import {
  AuthorizationError,
  ClosedConnectionError,
  ConnectionError,
  DrainingConnectionError,
  InvalidArgumentError,
  InvalidOperationError,
  InvalidSubjectError,
  NoRespondersError,
  PermissionViolationError,
  ProtocolError,
  RequestError,
  TimeoutError,
  UserAuthenticationExpiredError,
} from "@nats-io/transport-node";
import { retry } from "../async/retry.ts";
import { CotalError, ErrorCode, Outcome } from "../contract/errors.ts";

/** Error detail: the JetStream error number. */
const API_DETAIL = "ai.cotal.broker.api";
/** Error detail: the denied operation and its subject. */
export const PERMISSION_DETAIL = "ai.cotal.broker.permission";

/** JetStream error numbers that callers test for. */
export const ApiCode = {
  BadRequest: 10003,
  TemporarilyUnavailable: 10008,
  ConsumerNotFound: 10014,
  NoMessageFound: 10037,
  SequenceNotFound: 10043,
  MessageDeleteFailed: 10057,
  StreamNameExists: 10058,
  /** A message with the same id is still being replicated. */
  DuplicateInProgress: 10158,
  StreamNotFound: 10059,
  StreamStoreFailed: 10077,
  WrongLastSequence: 10071,
  /** The expected sequence was not checked, because another write to the subject is still being replicated. */
  WriteInProgress: 10164,
  ConsumerExists: 10148,
  ConsumerDoesNotExist: 10149,
} as const;

/** Maps JetStream error numbers to our codes. Other numbers are mapped by their HTTP-style status. */
const BY_NUMBER: ReadonlyMap<number, ErrorCode> = new Map(
  (
    [
      [ErrorCode.Conflict, [10070, 10071, 10164, 10201]],
      [ErrorCode.NotFound, [10014, 10037, 10043, 10059, 10149]],
      [ErrorCode.AlreadyExists, [10013, 10058, 10148]],
      // 10077 is any failure to store; in practice a limit that was reached.
      [
        ErrorCode.ResourceExhausted,
        [10002, 10023, 10026, 10027, 10028, 10047, 10053, 10077, 10122, 10167, 10210, 10211],
      ],
      [ErrorCode.BadRequest, [10003, 10025, 10052, 10054, 10097, 10165, 10175, 10177, 10179, 10199, 10200]],
      [
        ErrorCode.FailedPrecondition,
        [10010, 10036, 10057, 10060, 10065, 10074, 10100, 10109, 10110, 10111, 10120, 10166, 10174, 10185, 10188],
      ],
      // 10039 and 10076 also occur for a few seconds after a stream loses its leader.
      [
        ErrorCode.Unavailable,
        [
          10004, 10005, 10006, 10007, 10008, 10009, 10039, 10041, 10076, 10118, 10119, 10158, 10163, 10176, 10194,
          10195,
        ],
      ],
    ] as const
  ).flatMap(([code, numbers]) => numbers.map((number): [number, ErrorCode] => [number, code])),
);

const BY_STATUS: ReadonlyMap<number, ErrorCode> = new Map([
  [400, ErrorCode.BadRequest],
  [404, ErrorCode.NotFound],
  [409, ErrorCode.Conflict],
  [413, ErrorCode.ResourceExhausted],
  [429, ErrorCode.ResourceExhausted],
  [503, ErrorCode.Unavailable],
]);

const NEXT: Partial<Record<ErrorCode, string>> = {
  [ErrorCode.Conflict]: "read the current value and try again",
  [ErrorCode.ResourceExhausted]: "free or add storage for the broker's account, or raise the limit that was reached",
  [ErrorCode.Unavailable]: "try again; if this persists, check the broker's JetStream status",
};

/** The account's storage limit (10002) or the server's (10023, 10047) has been reached. */
const STORE_FULL: ReadonlySet<number | undefined> = new Set([10002, 10023, 10047]);
const STORE_FULL_NEXT =
  "the operator can free space with cotal run prune or cotal limits set, or raise the broker's storage limit";

/** Whether a write failed because the store is full. This also holds for such an error in a daemon's reply. */
export const isStoreFull = (error: unknown): boolean => STORE_FULL.has(apiNumber(error));

/** The error object of a JetStream API response. */
export type ApiFault = {
  readonly code: number;
  readonly err_code?: number | undefined;
  readonly description?: string | undefined;
};

/** Converts a JetStream API error. The server rejects before writing, so nothing was stored. */
export function fromApi(fault: ApiFault, action: string): CotalError {
  const number = fault.err_code ?? 0;
  const code = BY_NUMBER.get(number) ?? BY_STATUS.get(fault.code) ?? ErrorCode.Internal;
  const text = code === ErrorCode.Conflict || fault.description === undefined ? code : fault.description;
  const isFull = STORE_FULL.has(number);
  return new CotalError(code, isFull ? `the space's storage is full (${action}: ${text})` : `${action}: ${text}`, {
    outcome: Outcome.NotExecuted,
    details: [{ kind: API_DETAIL, number, status: fault.code }],
    ...(isFull ? { next: STORE_FULL_NEXT } : nextFor(code)),
  });
}

/** The JetStream error number an error carries, if it came from the API. */
export function apiNumber(error: unknown): number | undefined {
  if (!(error instanceof CotalError)) return undefined;
  const number = error.details.find(({ kind }) => kind === API_DETAIL)?.["number"];
  return typeof number === "number" ? number : undefined;
}

/** Resolves with `undefined` if the request fails with this error number, such as "stream not found". */
export function unlessMissing<T>(number: number, request: Promise<T>): Promise<T | undefined> {
  return request.catch((error: unknown) => {
    if (apiNumber(error) === number) return undefined;
    throw error;
  });
}

export function isCode(error: unknown, code: ErrorCode): error is CotalError {
  return error instanceof CotalError && error.code === code;
}

/** True if a write lost a race with another writer. */
export const isConflict = (error: unknown): boolean => isCode(error, ErrorCode.Conflict);

/** Calls `run` again immediately after each conflict, up to `maxAttempts` calls in total. */
export function retryOnConflict<T>(maxAttempts: number, run: () => Promise<T>): Promise<T> {
  return retry({ retryIf: isConflict, attempts: maxAttempts }, run);
}

/** Whether the operation may or may not have taken effect. */
export function isUnknownOutcome(error: unknown): boolean {
  return error instanceof CotalError && error.outcome === Outcome.Unknown;
}

type Classification = {
  readonly code: ErrorCode;
  readonly text: string;
  readonly outcome: Outcome;
  readonly next?: string;
};

/**
 * Converts a nats.js or socket error, prefixing the message with `action`. An unrecognised error becomes `internal` and
 * is kept as the cause.
 */
export function fromNats(thrown: unknown, action = "broker request"): CotalError {
  if (thrown instanceof CotalError) return thrown;
  const permission = permissionOf(thrown);
  if (permission !== undefined) return permissionDenied(permission, action, thrown);
  const classification = classify(thrown);
  return new CotalError(classification.code, `${action}: ${classification.text}`, {
    outcome: classification.outcome,
    cause: thrown,
    ...(classification.next === undefined ? nextFor(classification.code) : { next: classification.next }),
  });
}

function permissionDenied(violation: PermissionViolationError, action: string, cause: unknown): CotalError {
  const { operation, subject } = violation;
  return new CotalError(
    ErrorCode.PermissionDenied,
    `${action}: the broker denied permission ${operation === "publish" ? "to publish on" : "to subscribe to"} ${subject}`,
    {
      outcome: Outcome.NotExecuted,
      next: "use a credential that has this permission; if a credentials file should have it, renew the file",
      details: [{ kind: PERMISSION_DETAIL, operation, subject }],
      cause,
    },
  );
}

function permissionOf(thrown: unknown): PermissionViolationError | undefined {
  if (thrown instanceof PermissionViolationError) return thrown;
  // nats.js wraps the violation when a request is denied.
  return thrown instanceof RequestError && thrown.cause instanceof PermissionViolationError ? thrown.cause : undefined;
}

const notExecuted = (code: ErrorCode, text: string, next?: string): Classification => ({
  code,
  text,
  outcome: Outcome.NotExecuted,
  ...(next === undefined ? {} : { next }),
});

function classify(thrown: unknown): Classification {
  if (thrown instanceof TimeoutError) {
    return {
      code: ErrorCode.DeadlineExceeded,
      text: "timed out waiting for a reply",
      outcome: Outcome.Unknown,
      next: "check whether it took effect before trying again",
    };
  }
  if (thrown instanceof NoRespondersError || (thrown instanceof RequestError && thrown.isNoResponders())) {
    return notExecuted(
      ErrorCode.Unavailable,
      "no responders on this subject",
      "check that the service is running, then try again",
    );
  }
  if (thrown instanceof AuthorizationError || thrown instanceof UserAuthenticationExpiredError) {
    return notExecuted(ErrorCode.Unauthenticated, "the broker rejected the credential", "renew the credential");
  }
  if (
    thrown instanceof ClosedConnectionError ||
    thrown instanceof DrainingConnectionError ||
    thrown instanceof ConnectionError
  ) {
    return notExecuted(ErrorCode.Unavailable, "not connected to the broker");
  }
  // Any other request or protocol error means that the connection dropped while a reply was pending.
  if (thrown instanceof RequestError || thrown instanceof ProtocolError) {
    return { code: ErrorCode.Unavailable, text: "the connection to the broker was lost", outcome: Outcome.Unknown };
  }
  // Its message says what is wrong, for example that the payload exceeds the broker's `max_payload`.
  if (thrown instanceof InvalidArgumentError)
    return notExecuted(ErrorCode.BadRequest, `invalid NATS request: ${thrown.message}`);
  if (thrown instanceof InvalidSubjectError || thrown instanceof InvalidOperationError) {
    return notExecuted(ErrorCode.BadRequest, "invalid NATS request");
  }
  return classifySocketError(thrown);
}

/** Socket and TLS errors of Node carry a string code. */
function classifySocketError(thrown: unknown): Classification {
  const code = thrown instanceof Error && "code" in thrown ? thrown.code : undefined;
  if (typeof code !== "string") {
    return { code: ErrorCode.Internal, text: "unexpected error", outcome: Outcome.Unknown };
  }
  if (NETWORK_CODES.has(code)) return notExecuted(ErrorCode.Unavailable, `cannot reach the broker (${code})`);
  if (/CERT|TLS|SSL|SIGNATURE/.test(code)) {
    return notExecuted(
      ErrorCode.FailedPrecondition,
      `TLS to the broker failed (${code})`,
      "check the certificate authority, and the name and dates of the broker's certificate",
    );
  }
  return { code: ErrorCode.Internal, text: `unexpected error (${code})`, outcome: Outcome.Unknown };
}

const NETWORK_CODES: ReadonlySet<string> = new Set([
  "ECONNREFUSED",
  "ECONNRESET",
  "ECONNABORTED",
  "EPIPE",
  "ETIMEDOUT",
  "ENOTFOUND",
  "EAI_AGAIN",
  "EHOSTUNREACH",
  "EHOSTDOWN",
  "ENETUNREACH",
  "ENETDOWN",
  "EADDRNOTAVAIL",
]);

function nextFor(code: ErrorCode): { readonly next: string } | Record<string, never> {
  const next = NEXT[code];
  return next === undefined ? {} : { next };
}
