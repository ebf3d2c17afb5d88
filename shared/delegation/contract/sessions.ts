/** The grant that opens a session, a two-way stream with an endpoint, and the frames of `cotal attach` (§13.6). */
import { z } from "zod";
import { LIFECYCLE_UID, SPACE_TOKEN } from "../../core/contract/grammar.ts";
import { isEndpointName } from "../../endpoints/contract/wire/names.ts";
import { KeyId, Signature, UnixSeconds } from "./anchors.ts";
import { HandleHolder } from "./handles.ts";

export const MAX_SESSION_SECONDS = 3600;
export const MAX_PROMPT_LENGTH = 32_768;
export const TERMINAL_SIZE = { min: 2, max: 500 } as const;

const count = z.int().nonnegative();
/** Generated like a lifecycle UID. */
export const SessionId = z.string().regex(LIFECYCLE_UID);

export const SessionGrant = z.strictObject({
  v: z.literal(1),
  space: z.string().regex(SPACE_TOKEN),
  issuer: z.strictObject({ keyId: KeyId }),
  sessionId: SessionId,
  endpoint: z.string().refine(isEndpointName, "not an endpoint name"),
  instanceId: z.string().regex(LIFECYCLE_UID),
  epoch: count,
  holder: HandleHolder.extend({ epoch: count }),
  /** The holder sends on `in`, and the endpoint on `out`. */
  subjects: z.strictObject({ in: z.string(), out: z.string() }),
  /** How many unacknowledged frames each side may send. */
  window: z.int().min(4).max(1024),
  iat: UnixSeconds,
  exp: UnixSeconds,
  sig: Signature,
});
export type SessionGrant = z.infer<typeof SessionGrant>;

/** The grant of an attach session. Its shape is part of published schemas, and so of their digests. */
export const AttachGrant = SessionGrant.extend({ endpoint: z.literal("manager") });
export type AttachGrant = z.infer<typeof AttachGrant>;

export const EndReason = z.enum(["process-exit", "closed", "expired", "target-despawn", "manager-restart"]);
export type EndReason = z.infer<typeof EndReason>;

const frame = <const K extends string, S extends z.ZodRawShape>(k: K, shape: S) =>
  z.object({ k: z.literal(k), ...shape });

/**
 * Control frames have no sequence number and do not count against `window`. `ack` is also the heartbeat, and gives the
 * total numbers of other frames that its sender has consumed and sent.
 */
export const ControlFrame = z.discriminatedUnion("k", [
  frame("ack", { consumed: count, sent: count }),
  frame("end", { reason: EndReason }),
]);
export type ControlFrame = z.infer<typeof ControlFrame>;

const size = z.int().min(TERMINAL_SIZE.min).max(TERMINAL_SIZE.max);
const Resize = frame("resize", { cols: size, rows: size });
/** Terminal input or output, as base64 in `b`. */
const Data = frame("data", { b: z.string().max(32_768) });

/** Sent by the attached client. `ready` starts the agent's output. */
export const ViewerFrame = z.discriminatedUnion("k", [
  Data,
  Resize,
  frame("ready", {}),
  frame("prompt", { text: z.string().max(MAX_PROMPT_LENGTH) }),
]);
export type ViewerFrame = z.infer<typeof ViewerFrame>;

/**
 * Sent by the manager. `resize` starts a new copy of the screen, `drop` reports output that was skipped, `entry` is a
 * transcript entry, and `rejected` says why a frame from the client failed.
 */
export const AgentFrame = z.discriminatedUnion("k", [
  Data,
  Resize,
  frame("drop", { bytes: count }),
  frame("entry", { entry: z.object({ seq: count, at: count, kind: z.string(), text: z.string() }) }),
  frame("rejected", { message: z.string() }),
]);
export type AgentFrame = z.infer<typeof AgentFrame>;

const DATA_FRAME_BYTES = 16_384;

/** Splits text into frames by bytes, so a character may span two frames. */
export function dataFrames(text: string): z.infer<typeof Data>[] {
  const bytes = Buffer.from(text);
  return Array.from({ length: Math.ceil(bytes.length / DATA_FRAME_BYTES) }, (_, index) => ({
    k: "data",
    b: bytes.toString("base64", index * DATA_FRAME_BYTES, (index + 1) * DATA_FRAME_BYTES),
  }));
}
