/**
 * Parses endpoint requests, replies and events (§13.3).
 *
 * Invariants
 * 1. Parsing never throws. It returns a typed value or an error, which for a request is always `not-executed`.
 * 2. Checks run in a fixed order: JSON, version, shape. `check-request.ts` does the rest.
 * 3. A request's target is left unparsed, so an untargeted command rejects even a malformed one with `target-mismatch`.
 * 4. No integer in a payload is rounded. A call that has a large one is refused, and elsewhere it becomes a string.
 */
import { z } from "zod";
import { isBounded } from "../../../core/contract/canonical.ts";
import { ID_TOKEN } from "../../../core/contract/grammar.ts";
import { CotalError, ErrorCode, Outcome, badRequest } from "../../../core/contract/errors.ts";
import { withFastPath } from "../../../core/contract/hot-schema.ts";
import { isObject } from "../../../core/contract/json.ts";
import { inexactNumberOffset, parseJsonKeepingDigits } from "../../../core/contract/large-numbers.ts";
import { ENVELOPE_VERSION, EndpointEvent, EndpointReply, EndpointRequest } from "./envelope.ts";
import { parseDataSubject, type DataSubject } from "./data-subjects.ts";

const RequestFrame = EndpointRequest.extend({ target: z.unknown().optional() });

/** A parsed request whose target is not yet validated. */
export type RequestFrame = z.infer<typeof RequestFrame>;

type ParseFailure = { readonly ok: false; readonly error: CotalError };

export type RequestReading =
  | { readonly ok: true; readonly request: RequestFrame }
  /** `id` is empty if it could not be read. A request that expects no reply gets none, even if it is malformed. */
  | (ParseFailure & { readonly id: string; readonly replyExpected: boolean });

export function readRequest(bytes: Uint8Array): RequestReading {
  const result = readShape(bytes, RequestFrame, "the request");
  if (result.ok) return { ok: true, request: result.value };
  const { id, replyExpected } = isObject(result.raw) ? result.raw : {};
  return {
    ok: false,
    error: result.error,
    id: typeof id === "string" && ID_TOKEN.test(id) ? id : "",
    replyExpected: replyExpected !== false,
  };
}

export type ReplyReading = { readonly ok: true; readonly reply: EndpointReply } | ParseFailure;

/** An unparseable reply gives an error with the outcome `unknown`. */
export function readReply(bytes: Uint8Array): ReplyReading {
  const result = readShape(bytes, EndpointReply, "the reply");
  if (result.ok) return { ok: true, reply: result.value };
  const { message, code, cause } = result.error;
  const errorCode = code === ErrorCode.UnsupportedVersion ? code : ErrorCode.Internal;
  return { ok: false, error: new CotalError(errorCode, message, { outcome: Outcome.Unknown, cause }) };
}

/** `epe` is the subject token of endpoint events. */
export type EventSubject = Extract<DataSubject, { category: "epe" }>;

export type EventReading =
  | { readonly ok: true; readonly subject: EventSubject; readonly event: EndpointEvent }
  | ParseFailure;

/** Parses an event. The publisher's identity comes from the subject. */
export function readEvent(subject: string, bytes: Uint8Array): EventReading {
  const from = parseDataSubject(subject);
  if (from?.category !== "epe") return { ok: false, error: badRequest("not an event subject") };
  const result = readShape(bytes, EndpointEvent, "the event");
  if (!result.ok) return { ok: false, error: result.error };
  if (result.value.topic !== from.topic) {
    return { ok: false, error: badRequest("the event's topic does not match its subject") };
  }
  return { ok: true, subject: from, event: result.value };
}

const utf8 = new TextDecoder("utf-8", { fatal: true });

type ParseResult<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly error: CotalError; readonly raw: unknown };

function readShape<T>(bytes: Uint8Array, shape: z.ZodType<T>, label: string): ParseResult<T> {
  let raw: unknown;
  try {
    raw = JSON.parse(utf8.decode(bytes));
  } catch (cause) {
    return failure(raw, new CotalError(ErrorCode.BadRequest, `${label} is not UTF-8 JSON`, { ...NOT_EXECUTED, cause }));
  }
  if (!isObject(raw)) return failure(raw, badRequest(`${label} is not an object`));
  if (raw["v"] !== ENVELOPE_VERSION) return failure(raw, unsupportedVersion(label));
  const mayBeRounded = !isBounded(raw, 0, Number.MAX_SAFE_INTEGER);
  if (mayBeRounded && !isBounded(raw))
    return failure(raw, badRequest(`${label} is nested too deeply, or contains a number out of range`));
  const awaitsReply = shape === RequestFrame && raw["replyExpected"] !== false;
  if (mayBeRounded && awaitsReply && inexactNumberOffset(utf8.decode(bytes)) !== undefined)
    return failure(
      raw,
      badRequest(`${label} has an integer that is too large to read exactly`, "write it as a string"),
    );
  const parsed = withFastPath(shape).safeParse(mayBeRounded ? withDigitsKept(raw, bytes) : raw);
  if (parsed.success) return { ok: true, value: parsed.data };
  const issue = parsed.error.issues[0];
  return failure(raw, badRequest(`${label}: ${issue?.path.join(".") ?? ""} ${issue?.message ?? ""}`.trim()));
}

/** Only the payload changes, because a string would make one of the envelope's own numbers invalid. */
function withDigitsKept(envelope: Record<string, unknown>, bytes: Uint8Array): Record<string, unknown> {
  const exact = parseJsonKeepingDigits(bytes) as Record<string, unknown>;
  const payloads = Object.entries(exact).filter(([field]) => field === "args" || field === "data");
  return { ...envelope, ...Object.fromEntries(payloads) };
}

const NOT_EXECUTED = { outcome: Outcome.NotExecuted } as const;

function unsupportedVersion(label: string): CotalError {
  return new CotalError(ErrorCode.UnsupportedVersion, `${label} does not use envelope version ${ENVELOPE_VERSION}`, {
    ...NOT_EXECUTED,
    next: `send v: ${ENVELOPE_VERSION}`,
  });
}

function failure(raw: unknown, error: CotalError): { readonly ok: false; readonly error: CotalError; raw: unknown } {
  return { ok: false, error, raw };
}
