/**
 * The `CotalMessage` envelope, and its validation on send and receive (§5).
 *
 * Invariants
 * 1. Received bytes pass through `readDelivery` once, which returns a typed message or a rejection reason.
 * 2. Checks run in a fixed order: provenance headers, subject, JSON, sender, envelope. Provenance headers mean that the
 *    message is the broker's reply to a stream read, whose subject the reader chose and may have forged.
 * 3. The delivery kind comes from the subject. Routing fields in the payload are advisory (§4).
 * 4. Validation costs about as much as JSON parsing, even for hostile input. It avoids Zod for that reason, and a
 *    property test checks it against the published schema.
 * 5. An integer in a part that is too large to read exactly arrives as a string of its digits.
 */
import { z } from "zod";
import { isBounded } from "../../core/contract/canonical.ts";
import { isObject, parseJson } from "../../core/contract/json.ts";
import { parseJsonKeepingDigits } from "../../core/contract/large-numbers.ts";
import { hasProvenance } from "../../core/contract/headers.ts";
import { badRequest } from "../../core/contract/errors.ts";
import { type DeliverySubject, isSurfaceable, parseSubject } from "../../core/contract/subjects.ts";
import { type Part, Part as PartSchema, checkParts, isPart } from "./parts.ts";
import { EndpointRef } from "../../core/contract/principals.ts";

const base = {
  id: z.string(),
  ts: z.number(),
  space: z.string(),
  from: EndpointRef,
  mentions: z.array(z.string()).optional(),
  parts: z.array(PartSchema),
  replyTo: z.string().optional(),
  contextId: z.string().optional(),
};

const absent = z.never().optional();

/**
 * The published shape, exported as JSON Schema draft-07 (§5). It has exactly one routing field: `channel` for a post,
 * `to` for a direct message, or `toService` for a role request.
 */
export const CotalMessage = z.xor([
  z.looseObject({ ...base, channel: z.string(), to: absent, toService: absent }),
  z.looseObject({ ...base, to: z.string(), channel: absent, toService: absent }),
  z.looseObject({ ...base, toService: z.string(), channel: absent, to: absent }),
]);

export type CotalMessage = {
  id: string;
  ts: number;
  space: string;
  from: EndpointRef;
  channel?: string;
  to?: string;
  toService?: string;
  mentions?: string[];
  parts: Part[];
  replyTo?: string;
  contextId?: string;
};

/**
 * Why a delivery was rejected. §5 defines the first three reasons. Rejection is permanent: the message is terminated
 * and counted, and never reaches the application.
 */
export const RejectReason = {
  MalformedSubject: "malformed-subject",
  SenderMismatch: "sender-mismatch",
  MalformedJson: "malformed-json",
  MalformedEnvelope: "malformed-envelope",
  StoredCopy: "stored-copy",
} as const;
export type RejectReason = (typeof RejectReason)[keyof typeof RejectReason];

/** How a message was addressed, from the delivering subject (§4). */
export const MessageKind = { Channel: "channel", Dm: "dm", Anycast: "anycast" } as const;
export type MessageKind = (typeof MessageKind)[keyof typeof MessageKind];

const KIND_OF = { chat: MessageKind.Channel, inst: MessageKind.Dm, svc: MessageKind.Anycast } as const;

/** A validated message, with the routing information from its subject. */
export type Delivery = {
  readonly kind: MessageKind;
  /** The sender's dot-form, from the subject. */
  readonly from: string;
  /** The concrete channel, the recipient's dot-form, or the role: from the subject. */
  readonly target: string;
  readonly subject: DeliverySubject;
  readonly message: CotalMessage;
};

export type ReadResult =
  | { readonly ok: true; readonly delivery: Delivery }
  | { readonly ok: false; readonly reason: RejectReason; readonly detail: string };

/** Cache of validated subjects, since a sender usually posts to the same channel repeatedly. */
const validSubjects = new Map<string, DeliverySubject>();
const MAX_CACHED_SUBJECTS = 512;

/**
 * Parses and validates a delivery. Never throws. Omit `headerNames` for a message deliberately read from a stream,
 * which carries provenance headers.
 */
export function readDelivery(
  subject: string,
  payload: Uint8Array | string,
  headerNames: Iterable<string> = [],
): ReadResult {
  if (hasProvenance(headerNames)) return reject(RejectReason.StoredCopy, "carries a stored-message header");
  const parsed = validSubjects.get(subject) ?? parseSubject(subject);
  if (parsed === undefined) return reject(RejectReason.MalformedSubject, "does not parse");
  if (!validSubjects.has(subject)) {
    if (!isSurfaceable(parsed)) return reject(RejectReason.MalformedSubject, "invalid sender or target token");
    if (validSubjects.size >= MAX_CACHED_SUBJECTS) validSubjects.clear();
    validSubjects.set(subject, parsed);
  }
  const value = parseJson(payload);
  if (value === undefined) return reject(RejectReason.MalformedJson, "not UTF-8 JSON");
  if (isBounded(value, 0, Number.MAX_SAFE_INTEGER)) return readEnvelope(parsed, value);
  if (!isBounded(value))
    return reject(RejectReason.MalformedJson, "nested too deeply, or contains a number out of range");
  return readEnvelope(parsed, withDigitsKept(value, payload));
}

/** The message's `ts` and a file's `size` stay numbers, because a string would make them invalid. */
function withDigitsKept(message: unknown, payload: Uint8Array | string): unknown {
  if (!isObject(message) || !Array.isArray(message["parts"])) return message;
  const exact = (parseJsonKeepingDigits(payload) as { parts: unknown[] }).parts;
  const isFile = (part: unknown): boolean => isObject(part) && part["kind"] === "artifact";
  return { ...message, parts: message["parts"].map((part: unknown, index) => (isFile(part) ? part : exact[index])) };
}

function readEnvelope(subject: DeliverySubject, value: unknown): ReadResult {
  if (!isObject(value)) return reject(RejectReason.MalformedEnvelope, "not an object");
  const from = value["from"];
  if (!isObject(from) || from["id"] === undefined) return reject(RejectReason.SenderMismatch, "from is missing");
  if (from["id"] !== subject.sender) {
    return reject(RejectReason.SenderMismatch, "from.id is not the subject's sender");
  }
  const problem = envelopeProblem(value, from) ?? partsProblem(value["parts"]);
  if (problem !== undefined) return reject(RejectReason.MalformedEnvelope, problem);
  const parts = value["parts"] as { kind: string }[];
  const mentions = value["mentions"] as unknown[] | undefined;
  // Drop malformed parts and those of unknown kinds (§5). The parsed object is not shared, so it is safe to modify.
  if (!parts.every(isPart)) value["parts"] = parts.filter(isPart);
  if (mentions?.every(isText) === false) value["mentions"] = mentions.filter(isText);
  return {
    ok: true,
    delivery: {
      kind: KIND_OF[subject.kind],
      from: subject.sender,
      target: subject.rest,
      subject,
      // `envelopeProblem` has checked every field of the type.
      message: value as unknown as CotalMessage,
    },
  };
}

const ROUTING = ["channel", "to", "toService"] as const;

/**
 * Returns the first violation of the published schema outside `parts`. Invalid mentions are tolerated here, because
 * receivers filter them out.
 */
function envelopeProblem(message: Record<string, unknown>, from: Record<string, unknown>): string | undefined {
  if (typeof message["id"] !== "string") return "id is not a string";
  if (!Number.isFinite(message["ts"])) return "ts is not a number";
  if (typeof message["space"] !== "string") return "space is not a string";
  if (typeof from["name"] !== "string") return "from.name is not a string";
  if (!isOptionalText(from["role"])) return "from.role is not a string";
  const routes = ROUTING.filter((field) => message[field] !== undefined);
  const route = routes[0];
  if (route === undefined || routes.length > 1) return `${routes.length} routing fields`;
  if (typeof message[route] !== "string") return `${route} is not a string`;
  if (!isOptionalText(message["replyTo"])) return "replyTo is not a string";
  if (!isOptionalText(message["contextId"])) return "contextId is not a string";
  if (message["mentions"] !== undefined && !Array.isArray(message["mentions"])) return "mentions is not a list";
  return undefined;
}

function partsProblem(parts: unknown): string | undefined {
  if (!Array.isArray(parts)) return "parts is not a list";
  return parts.every((part) => isObject(part) && typeof part["kind"] === "string") ? undefined : "a part has no kind";
}

function isText(value: unknown): value is string {
  return typeof value === "string";
}

function isOptionalText(value: unknown): boolean {
  return value === undefined || typeof value === "string";
}

function reject(reason: RejectReason, detail: string): ReadResult {
  return { ok: false, reason, detail };
}

/** Validates an outgoing message and throws `bad-request`. Plain JavaScript callers are not covered by the types. */
export function checkMessage(message: CotalMessage): void {
  const routes = ROUTING.filter((field) => message[field] !== undefined);
  if (routes.length !== 1) {
    throw badRequest(`a message must have exactly one of channel, to and toService, but this has ${routes.length}`);
  }
  if (!isObject(message.from) || !isText(message.from["id"])) throw badRequest("from.id is not a string");
  const problem = envelopeProblem(message, message.from);
  if (problem !== undefined) throw badRequest(problem);
  if (message.id === "") throw badRequest("a message id must not be empty");
  if (message.mentions?.every(isText) === false) throw badRequest("a mention is not a string");
  if (!Array.isArray(message.parts)) throw badRequest("parts is not a list");
  checkParts(message.parts);
}
