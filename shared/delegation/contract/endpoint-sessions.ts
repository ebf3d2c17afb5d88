/** The reply that offers a session with a custom endpoint, and the frames that the SDK sends in one (§13.6). */
import { z } from "zod";
import { isBounded } from "../../core/contract/canonical.ts";
import { SessionGrant } from "./sessions.ts";

export const ENDPOINT_WINDOW_FRAMES = 64;
export const MAX_SESSION_MESSAGE_BYTES = 32_768;

/** The session is already open. To join it, connect with `sentinel` and the key whose public half the request had. */
export const SessionOffer = z.object({ grant: SessionGrant, sentinel: z.string() });
export type SessionOffer = z.infer<typeof SessionOffer>;

export const fitsSessionMessage = (data: unknown): boolean =>
  data !== undefined && isBounded(data) && Buffer.byteLength(JSON.stringify(data)) <= MAX_SESSION_MESSAGE_BYTES;

/** `message` carries one JSON value. `error` is the last frame of a side that has failed. */
export const MessageFrame = z.discriminatedUnion("k", [
  z.object({ k: z.literal("message"), data: z.unknown().refine(fitsSessionMessage) }),
  z.object({ k: z.literal("error"), code: z.string().max(256), message: z.string().max(MAX_SESSION_MESSAGE_BYTES) }),
]);
export type MessageFrame = z.infer<typeof MessageFrame>;
