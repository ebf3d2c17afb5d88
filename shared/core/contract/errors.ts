/**
 * Error codes (§13.3) and `CotalError`.
 *
 * Programs must distinguish errors by code, never by text. The message says what failed, and `next` says what to do
 * about it.
 */

/** The values of `CotalError.code`. Each is explained in docs/reference/errors.md#error-codes. */
export const ErrorCode = {
  BadRequest: "bad-request",
  UnsupportedVersion: "unsupported-version",
  OpMismatch: "op-mismatch",
  ClassMismatch: "class-mismatch",
  TargetMismatch: "target-mismatch",
  SenderMismatch: "sender-mismatch",
  Unauthenticated: "unauthenticated",
  PermissionDenied: "permission-denied",
  NotFound: "not-found",
  AlreadyExists: "already-exists",
  Conflict: "conflict",
  ContractMismatch: "contract-mismatch",
  ContractInvalid: "contract-invalid",
  FailedPrecondition: "failed-precondition",
  DeadlineExceeded: "deadline-exceeded",
  Cancelled: "cancelled",
  Expired: "expired",
  Unavailable: "unavailable",
  Unimplemented: "unimplemented",
  ResourceExhausted: "resource-exhausted",
  Internal: "internal",
} as const;
export type ErrorCode = (typeof ErrorCode)[keyof typeof ErrorCode];

const CODES: ReadonlySet<string> = new Set(Object.values(ErrorCode));

export function isErrorCode(value: unknown): value is ErrorCode {
  return typeof value === "string" && CODES.has(value);
}

/** Whether a failed command took effect (§13.3). */
export const Outcome = {
  Executed: "executed",
  NotExecuted: "not-executed",
  Unknown: "unknown",
} as const;
export type Outcome = (typeof Outcome)[keyof typeof Outcome];

/** One entry of `error.details`: `kind` is a reverse-DNS name (§13.3). */
export type ErrorDetail = { readonly kind: string; readonly [key: string]: unknown };

/** Kind of the error detail `{ ms }`, which says how long to wait before retrying. */
export const RETRY_AFTER = "ai.cotal.retry-after";

export type CotalErrorOptions = {
  /** A suggested next step, in one sentence. */
  readonly next?: string;
  readonly outcome?: Outcome;
  readonly details?: readonly ErrorDetail[];
  /** A custom error code in reverse-DNS form (§13.3). `code` is then the closest standard code. */
  readonly extension?: string;
  readonly cause?: unknown;
};

/** The error thrown by every public function. It never contains a secret or a message payload. */
export class CotalError extends Error {
  override readonly name = "CotalError";
  /** Test this instead of the message. The codes are explained in docs/reference/errors.md. */
  readonly code: ErrorCode;
  /** A suggested next step for the user, in one sentence. */
  readonly next: string | undefined;
  /** Whether the operation took effect. Treat `undefined` as `unknown`. */
  readonly outcome: Outcome | undefined;
  /** Structured extras, such as how long to wait before retrying. */
  readonly details: readonly ErrorDetail[];
  /** A custom endpoint's own error code, in reverse-DNS form. `code` is then the closest standard code. */
  readonly extension: string | undefined;

  constructor(code: ErrorCode, message: string, options: CotalErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.next = options.next;
    this.outcome = options.outcome;
    this.details = options.details ?? [];
    this.extension = options.extension;
  }
}

/** Creates an error for an operation that had no effect. */
export function notExecuted(code: ErrorCode, message: string, next?: string): CotalError {
  return new CotalError(code, message, { outcome: Outcome.NotExecuted, ...(next === undefined ? {} : { next }) });
}

export function badRequest(message: string, next?: string): CotalError {
  return notExecuted(ErrorCode.BadRequest, message, next);
}

/** Creates an error for a reply that no service of this version would send. */
export function malformedReply(message: string, outcome: Outcome = Outcome.Executed): CotalError {
  const next = "check that the services and this client are the same version";
  return new CotalError(ErrorCode.Internal, message, { outcome, next });
}

/** Whether the other side is down or did not answer in time. */
export const isUnreachable = (error: unknown): boolean =>
  error instanceof CotalError && (error.code === ErrorCode.Unavailable || error.code === ErrorCode.DeadlineExceeded);

/** Error detail: a login is `unavailable` because a server was slow, and not because none was there. */
export const LOGIN_TIMEOUT = "ai.cotal.login.timeout";

export const loginTimeoutError = (message: string, next: string): CotalError =>
  new CotalError(ErrorCode.Unavailable, message, {
    outcome: Outcome.NotExecuted,
    next,
    details: [{ kind: LOGIN_TIMEOUT }],
  });

/** Whether a request or a login got no answer in time, as happens on a busy machine. */
export const isTimeout = ({ code, details }: CotalError): boolean =>
  code === ErrorCode.DeadlineExceeded || details.some(({ kind }) => kind === LOGIN_TIMEOUT);

/** The milliseconds that an error says to wait before retrying. */
export function retryAfterOf(error: CotalError | undefined): number | undefined {
  const ms = error?.details.find(({ kind }) => kind === RETRY_AFTER)?.["ms"];
  return typeof ms === "number" ? ms : undefined;
}

export function withOutcome(error: CotalError, outcome: Outcome): CotalError {
  const { code, message, next, details, extension, cause } = error;
  return new CotalError(code, message, {
    outcome,
    details,
    ...(next === undefined ? {} : { next }),
    ...(extension === undefined ? {} : { extension }),
    ...(cause === undefined ? {} : { cause }),
  });
}

/** The `code` of a Node error, such as `ENOENT`. */
export const systemCode = (thrown: unknown): string | undefined =>
  thrown instanceof Error && "code" in thrown ? String(thrown.code) : undefined;

/** Returns a `CotalError` unchanged, and wraps anything else as the cause of an `internal` error. */
export function toCotalError(thrown: unknown): CotalError {
  if (thrown instanceof CotalError) return thrown;
  // No `String(thrown)`: an object without a usable `toString` would throw here.
  const message =
    thrown instanceof Error ? thrown.message : typeof thrown === "string" ? thrown : "a non-Error value was thrown";
  return new CotalError(ErrorCode.Internal, message, { cause: thrown });
}
