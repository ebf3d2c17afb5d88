/**
 * Moves a committed upload from its bucket to the manager that it is for, which may be remote (§8).
 *
 * Invariants
 * 1. This code keeps no state, so after a crash any manager can continue.
 * 2. An upload is removed only once it is staged (stored on the receiving manager's disk) or known to be damaged.
 */
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { CHUNK_BYTES, MAX_TRANSCRIPT_BYTES, type ReceiveAnswer } from "../../../shared/agents/contract/transfer.ts";
import type { HostArgs } from "../host-api.ts";
import type { UploadBucket } from "./bucket.ts";

/** Returns whether the receiving manager has the whole transcript. Sends `piece` first; without one, it only asks. */
export type SendPiece = (piece?: HostArgs<"stage">["piece"]) => Promise<boolean>;

/** `hex` is the transcript's SHA-256 digest. If the upload is unfinished, returns the position to continue from. */
export async function receiveTranscript(
  bucket: UploadBucket,
  hex: string,
  sendPiece: SendPiece,
): Promise<ReceiveAnswer> {
  if (!(await sendPiece())) {
    const position = (await bucket.isCommitted(hex)) ? undefined : await bucket.position(hex);
    if (position !== undefined) return { state: "uploading", ...position };
    const bytes = await bucket.read(hex);
    if (bytes !== undefined && digestHex(digestOf(bytes)) === hex) await sendTranscript(bytes, sendPiece);
  }
  await bucket.remove(hex);
  // Ask again even if the upload could not be read: a concurrent request may have staged and removed it.
  if (await sendPiece()) return { state: "staged" };
  throw notExecuted(
    ErrorCode.Conflict,
    `the uploaded transcript was discarded: it does not match its digest, or exceeds ${MAX_TRANSCRIPT_BYTES} bytes`,
    "transfer it again",
  );
}

async function sendTranscript(bytes: Buffer, sendPiece: SendPiece): Promise<void> {
  for (let offset = 0; offset < bytes.length; offset += CHUNK_BYTES) {
    const end = offset + CHUNK_BYTES;
    await sendPiece({ offset, base64: bytes.toString("base64", offset, end), isLast: end >= bytes.length });
  }
}
