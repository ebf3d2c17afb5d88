/** The commands that move an agent's transcript to a manager (§8). A transcript is named by its SHA-256, in hex. */
import { z } from "zod";
import { LIFECYCLE_UID } from "../../core/contract/grammar.ts";
import { defineBuiltinCluster, write } from "../../endpoints/contract/builtin.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { count } from "../../endpoints/contract/schema/documents.ts";

/** About twice the size of the transcript that a manager retains for an agent. */
export const MAX_TRANSCRIPT_BYTES = 4 * 1024 * 1024;
/** A chunk fits a client's payload limit, even when encoded as base64. */
export const CHUNK_BYTES = 128 * 1024;

/** The subject of one transcript's chunks or record. It has no wildcards, so a reader must know the digest. */
export const UPLOAD_SUBJECT = /^\$O\.[\w-]+\.[CM]\.[\w=-]+$/;

const instanceId = z.string().regex(LIFECYCLE_UID);

/** `instanceId` is the receiving manager, and `hex` is the transcript's SHA-256. */
export const TransferRef = z.strictObject({ instanceId, hex: z.string().regex(/^[0-9a-f]{64}$/) });
export type TransferRef = z.infer<typeof TransferRef>;

/** The bytes and chunks that are stored, and the stream sequence of the last chunk. */
export const UploadPosition = z.object({ offset: count, chunks: count, seq: count });
export type UploadPosition = z.infer<typeof UploadPosition>;

/** `staged` means that the manager has the whole transcript, and that a spawn can resume from it. */
export const ReceiveAnswer = z.discriminatedUnion("state", [
  UploadPosition.extend({ state: z.literal("uploading") }),
  z.object({ state: z.literal("staged") }),
]);
export type ReceiveAnswer = z.infer<typeof ReceiveAnswer>;

/** Served by the manager. The command takes a transfer as far as it can go, and is safe to repeat. */
export const TRANSFER_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Manager,
  urn: "ai.cotal.transfer.v1",
  revision: 1,
  commands: [write("transcript-receive", TransferRef, ReceiveAnswer, { callers: ["cap:admin"] })],
});

/**
 * Creates the object store bucket to which a manager's transcripts are uploaded. Served by the provisioner, because a
 * manager that could create a stream could copy other streams into it.
 */
export const TRANSFER_BUCKET_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Provisioner,
  urn: "ai.cotal.transfer-bucket.v1",
  revision: 1,
  commands: [write("transfer-bucket", z.strictObject({ instanceId }), z.object({}), { callers: ["supervisor"] })],
});
