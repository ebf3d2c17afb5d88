/**
 * Uploads a transcript to a manager (§8).
 *
 * Invariant: each chunk is stored only if the previous one is the last on its subject. The stored chunks are the only
 * record of progress, so any process can continue an upload, and concurrent uploads write each chunk once.
 */
import { randomBytes } from "node:crypto";
import { retry } from "../../core/async/retry.ts";
import { type Connection, openConnection } from "../../core/broker/connection/connect.ts";
import { type Writer, createWriter, putMessage } from "../../core/broker/storage/write.ts";
import type { LogEntry } from "../contract/manager-shapes.ts";
import { objectChunks, objectMeta } from "../../core/contract/broker-subjects.ts";
import { digestHex, digestOf } from "../../core/contract/canonical.ts";
import { ErrorCode, badRequest, notExecuted } from "../../core/contract/errors.ts";
import { Header } from "../../core/contract/headers.ts";
import { encodeJson } from "../../core/contract/json.ts";
import { objectStream, transferBucket, transferObject } from "../../core/contract/names.ts";
import { View } from "../../endpoints/contract/wire/views.ts";
import * as shape from "../contract/transfer.ts";
import { type UserCredentials, identityConnectOptions } from "../../identity/client/identity.ts";
import type { SessionOptions } from "../../sdk/session/options.ts";
import type { Session } from "../../sdk/session/types.ts";
import { openIdentity } from "../../identity/client/user-identity.ts";
import { callBuiltin } from "../../endpoints/client/caller.ts";

/**
 * Options of `transferTranscript`. The upload needs a connection of its own, so pass the servers and credentials of the
 * session again.
 */
export type TransferOptions = Pick<SessionOptions, "tls"> & {
  readonly servers: readonly string[];
  readonly credentials: UserCredentials;
  /** The instance id of the receiving manager. */
  readonly to: string;
  /** The transcript's entries, as `agents.logs` yields them. */
  readonly entries: readonly LogEntry[];
};

/** `instanceId` is the receiving manager, and `hex` the SHA-256 digest of `bytes`. */
export type Upload = shape.TransferRef & { readonly space: string; readonly bytes: Buffer };

const BACKOFF = { baseMs: 100, capMs: 4000, jitter: 0.5 };
const MAX_RETRIES = 8;
const RETRIED: readonly ErrorCode[] = [ErrorCode.Conflict, ErrorCode.Unavailable, ErrorCode.DeadlineExceeded];

/**
 * Uploads a transcript to the manager `options.to`, and returns the value to pass as `resume` when spawning an agent
 * there. Requires the capability `admin`.
 * @example
 * const resume = await transferTranscript(session, { servers, credentials, to, entries });
 * await agentsOf(session).spawn({ persona: "coder", on: to, resume });
 */
export async function transferTranscript(
  session: Pick<Session, "call" | "me">,
  options: TransferOptions,
): Promise<string> {
  const upload = prepareUpload(session.me.space, options);
  const ref = { instanceId: upload.instanceId, hex: upload.hex };
  const receive = (): Promise<shape.ReceiveAnswer> =>
    callBuiltin(session.call, shape.TRANSFER_CLUSTER, "transcript-receive", ref);
  const connection = await connectUploader(options, upload);
  const writer = createWriter({ nc: connection.nc });
  try {
    await completeTransfer(writer, upload, receive);
  } finally {
    await connection.close();
  }
  return upload.hex;
}

export function prepareUpload(space: string, { to, entries }: Pick<TransferOptions, "to" | "entries">): Upload {
  const bytes = Buffer.from(
    entries.map(({ seq, at, kind, text }) => JSON.stringify({ seq, at, kind, text })).join("\n"),
  );
  if (bytes.length === 0 || bytes.length > shape.MAX_TRANSCRIPT_BYTES) {
    throw badRequest(`a transcript must have at least one entry and at most ${shape.MAX_TRANSCRIPT_BYTES} bytes`);
  }
  return { space, instanceId: to, hex: digestHex(digestOf(bytes)), bytes };
}

export async function connectUploader(
  options: TransferOptions,
  { space, instanceId, hex }: Upload,
): Promise<Connection> {
  const { servers, tls } = options;
  const credentials = {
    ...options.credentials,
    asks: { view: View.TransferWriter, transferWriter: { instanceId, hex } },
  };
  const reconnect = { kind: "bounded", attempts: MAX_RETRIES } as const;
  const identity = await openIdentity({ credentials, space }, randomBytes, { reconnect });
  return openConnection({ servers, reconnect, ...identityConnectOptions(identity), ...(tls && { tls }) });
}

/** Uploads until the manager has the whole transcript (`staged`). `receive` asks the manager how much is stored. */
export async function completeTransfer(
  writer: Writer,
  upload: Upload,
  receive: () => Promise<shape.ReceiveAnswer>,
): Promise<void> {
  await retry(
    { retryIf: ({ code }) => RETRIED.includes(code), attempts: 1 + MAX_RETRIES, delay: BACKOFF },
    async () => {
      const answer = await receive();
      if (answer.state === "staged") return;
      await uploadFrom(writer, upload, answer);
      if ((await receive()).state === "staged") return;
      throw notExecuted(ErrorCode.Conflict, "the upload was removed before it was received", "transfer it again");
    },
  );
}

/** Writes the remaining chunks, and commits them with the metadata that any object store client expects. */
export async function uploadFrom(writer: Writer, upload: Upload, position: shape.UploadPosition): Promise<void> {
  const { hex, bytes } = upload;
  const bucket = transferBucket(upload.space, upload.instanceId);
  const stream = objectStream(bucket);
  let { offset, chunks, seq } = position;
  while (offset < bytes.length) {
    const chunk = bytes.subarray(offset, offset + shape.CHUNK_BYTES);
    [offset, chunks] = [offset + chunk.length, chunks + 1];
    const headers = { [Header.TransferOffset]: String(offset), [Header.TransferChunk]: String(chunks) };
    seq = await putMessage(writer, stream, objectChunks(bucket, hex), chunk, seq, { headers });
  }
  const meta = encodeJson({
    name: `sha256:${hex}`,
    bucket,
    nuid: hex,
    size: bytes.length,
    chunks,
    digest: `SHA-256=${Buffer.from(hex, "hex").toString("base64url")}=`,
    mtime: new Date().toISOString(),
    options: { max_chunk_size: shape.CHUNK_BYTES },
  });
  await writer.create(stream, objectMeta(bucket, transferObject(hex)), meta, { headers: { [Header.Rollup]: "sub" } });
}
