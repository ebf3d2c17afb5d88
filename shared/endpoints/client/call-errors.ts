/**
 * Errors for requests that get no reply (§13.3, §13.5). The outcome is `unknown` whenever the request may have reached
 * a handler.
 */
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { DESCRIBE, isCoreEndpoint } from "../contract/wire/grammar.ts";
import { outcomeOf } from "../contract/wire/outcome.ts";
import { WRONG_PROFILE, missingGrant } from "./missing-grant.ts";
import { parseRequestSubject } from "../contract/wire/request-subject.ts";

/** Error detail: the subject that the broker denied. */
export const REFUSED_SUBJECT = "ai.cotal.ep.refused-subject";

/** Error detail: the broker reported no responders. */
const NO_RESPONDERS = "ai.cotal.ep.nobody-there";

const UNPUBLISHED = outcomeOf({ seen: "unpublished" });
const NO_REPLY = outcomeOf({ seen: "nothing" });

/** Not an error detail, because a handler may pass on the error of a call of its own. */
const unanswered = new WeakSet<CotalError>();

function asUnanswered(error: CotalError): CotalError {
  unanswered.add(error);
  return error;
}

/** Whether this process sent the request, and its deadline passed or its connection closed before a reply came. */
export const isUnanswered = (error: CotalError): boolean => unanswered.has(error);

/** The broker denied the publish, so no handler received the request. */
export function deniedCall(label: string, subject: string): CotalError {
  const request = parseRequestSubject(subject);
  const { reason, next, isCertain } = request === undefined ? WRONG_PROFILE : missingGrant(request, request);
  // §13.5 requires the subject, which the details always have. People need it only if the reason may be another.
  const suffix = isCertain ? "" : ` (the broker denied access to ${subject})`;
  return new CotalError(ErrorCode.PermissionDenied, `this credential may not call ${label}: ${reason}${suffix}`, {
    outcome: UNPUBLISHED,
    next,
    details: [{ kind: REFUSED_SUBJECT, subject }],
  });
}

/** Whether the error is a `deniedCall`, and not a refusal by the service. */
export function isDeniedByBroker(thrown: unknown): boolean {
  if (!(thrown instanceof CotalError) || thrown.outcome !== UNPUBLISHED) return false;
  return thrown.details.some(({ kind }) => kind === REFUSED_SUBJECT);
}

/** The broker denied the reply subscription, but the request was sent. */
export function deniedReply(label: string, subject: string): CotalError {
  return new CotalError(
    ErrorCode.PermissionDenied,
    `this credential may not receive replies from ${label}: the broker denied access to ${subject}`,
    {
      outcome: NO_REPLY,
      next: "use a credential minted for this caller; the command may have run",
      details: [{ kind: REFUSED_SUBJECT, subject }],
    },
  );
}

export function closedBeforeSend(label: string, cause?: unknown): CotalError {
  return new CotalError(ErrorCode.Unavailable, `${label} was not sent: the connection is closed`, {
    outcome: UNPUBLISHED,
    next: "open a new session",
    ...(cause === undefined ? {} : { cause }),
  });
}

export function closedAfterSend(label: string): CotalError {
  const error = new CotalError(ErrorCode.Unavailable, `the connection was closed before ${label} was answered`, {
    outcome: NO_REPLY,
    next: "the command may have run; check before retrying",
  });
  return asUnanswered(error);
}

/** For a no-responders status on the caller's NATS reply inbox. A service cannot forge one there, so nothing ran. */
export function noRespondersError(endpoint: string, label: string): CotalError {
  return new CotalError(ErrorCode.Unavailable, `no service is handling ${label} in this space`, {
    outcome: outcomeOf({ seen: "no-responders", onReservedSubject: true }),
    next: isCoreEndpoint(endpoint)
      ? "run cotal doctor to see which service is down"
      : "run cotal endpoints to list registered endpoints, and ask this endpoint's operator to start it",
    details: [{ kind: NO_RESPONDERS }],
  });
}

/** Whether the request had no responders. If so, nothing ran and a retry is safe. */
export function isNoRespondersError(thrown: unknown): boolean {
  return thrown instanceof CotalError && thrown.details.some(({ kind }) => kind === NO_RESPONDERS);
}

/** A command's name for messages. `describe` is shown as the endpoint name alone. */
export function commandLabel(endpoint: string, command: string): string {
  return command === DESCRIBE ? endpoint : `${endpoint} ${command}`;
}

export function callTimeoutError(label: string, deadlineMs: number): CotalError {
  const error = new CotalError(ErrorCode.DeadlineExceeded, `no reply to ${label} within ${deadlineMs} ms`, {
    outcome: NO_REPLY,
    next: "the command may have run; check before retrying",
  });
  return asUnanswered(error);
}

export function tooManyPending(label: string, limit: number): CotalError {
  return new CotalError(ErrorCode.ResourceExhausted, `${label} was not sent: ${limit} calls are already pending`, {
    outcome: UNPUBLISHED,
    next: "wait for some to finish, or make fewer concurrent calls",
  });
}

export function notSerialisableError(label: string, cause: unknown): CotalError {
  return new CotalError(ErrorCode.BadRequest, `the arguments of ${label} cannot be serialised as JSON`, {
    outcome: UNPUBLISHED,
    cause,
  });
}

export function tooLarge(label: string, bytes: number, limit: number): CotalError {
  return new CotalError(
    ErrorCode.BadRequest,
    `the request ${label} is ${bytes} bytes, but the broker's limit is ${limit}`,
    {
      outcome: UNPUBLISHED,
      next: "send a smaller request",
    },
  );
}

/** Marks an error as not executed, for a command that was never published. */
export function neverSent(error: CotalError): CotalError {
  if (error.outcome === Outcome.NotExecuted) return error;
  const { code, message, next, details, extension } = error;
  return new CotalError(code, message, {
    outcome: UNPUBLISHED,
    details,
    cause: error,
    ...(next === undefined ? {} : { next }),
    ...(extension === undefined ? {} : { extension }),
  });
}
