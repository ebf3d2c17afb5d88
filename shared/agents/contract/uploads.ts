/** Files that a person gives to an agent with a turn, such as a screenshot or a log. */
import { z } from "zod";
import { MAX_FILES_PER_TURN, MAX_UPLOAD_BYTES } from "./upload-limits.ts";

const sha256 = z.string().regex(/^[0-9a-f]{64}$/, "must be a SHA-256 in hex");

/** The result of `Agents.upload`. */
export const UploadedFile = z.strictObject({ name: z.string().min(1).max(255), sha256 });
export type UploadedFile = z.infer<typeof UploadedFile>;
export const TurnFiles = z.array(UploadedFile).max(MAX_FILES_PER_TURN);

/** One piece of a file. Send the pieces in order. */
export const UploadArgs = z.strictObject({
  sha256,
  offset: z.int().min(0).max(MAX_UPLOAD_BYTES),
  base64: z.string().max(200_000),
  isLast: z.boolean(),
});
export const UploadAnswer = z.object({ isComplete: z.boolean() });
