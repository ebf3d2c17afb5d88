/** `session.files`: uploads and downloads the bytes of `artifact` parts (§5), one chunk at a time. */
import { createHash, randomBytes } from "node:crypto";
import { isCode } from "../../../core/broker/errors.ts";
import { CotalError, ErrorCode, badRequest, malformedReply } from "../../../core/contract/errors.ts";
import { type Principal, dotForm } from "../../../core/contract/principals.ts";
import type { Call } from "../../../endpoints/client/caller.ts";
import type { FileReadAnswer } from "../../contract/files.ts";
import { type ArtifactPart, isPart } from "../../contract/parts.ts";
import type { Destination } from "../../contract/recipients-shapes.ts";
import { validDestination } from "../publish/audience.ts";
import { CHUNK_DEADLINE_MS, type FileCalls, cancellable, fileCalls } from "./calls.ts";
import { type FileSource, chunksOf, knownSize } from "./chunks.ts";

/** Aborting `signal` ends the transfer with `cancelled`. */
export type FileTransferOptions = { readonly signal?: AbortSignal | undefined };

/** Options of `session.files.upload`. */
export type FileUploadOptions = FileTransferOptions & {
  readonly name: string;
  /** Default: the type of a `Blob`, or else `application/octet-stream`. */
  readonly mediaType?: string | undefined;
  /** Where you will send the part. Only you and those who may read messages there can fetch the file. */
  readonly to: Destination;
};

/**
 * Files that messages refer to with `artifact` parts.
 * @see docs/teams/files.md
 */
export type Files = {
  /** Stores a file, and returns the part to put in a message. */
  readonly upload: (source: FileSource, options: FileUploadOptions) => Promise<ArtifactPart>;
  /**
   * Yields a file's bytes. Throws `contract-mismatch` if they do not match the part's digest or exceed its size, so use
   * them only after the iteration has ended.
   */
  readonly download: (part: ArtifactPart, options?: FileTransferOptions) => AsyncIterable<Uint8Array>;
  /** Returns a whole file, verified. */
  readonly read: (part: ArtifactPart, options?: FileTransferOptions) => Promise<Uint8Array>;
  /** Removes every file with this digest that you have uploaded, for all readers. Returns their number. */
  readonly remove: (part: ArtifactPart) => Promise<number>;
};

type FilesDeps = {
  readonly call: Call;
  readonly resolve: (who: string) => Promise<Principal>;
  readonly isClosed: () => boolean;
};

/** The service reads the whole file to verify it. Its deadline allows for this rate. */
const MIN_VERIFIED_BYTES_PER_MS = 4000;

export function createFiles({ call, resolve, isClosed }: FilesDeps): Files {
  const calls = fileCalls(call, isClosed);
  const resolveDestination = async (to: Destination): Promise<Destination> =>
    validDestination(to.kind === "dm" ? { kind: "dm", to: dotForm(await resolve(to.to)) } : to);
  return {
    upload: async (source, options) => {
      assertUploadOptions(options);
      const content = await store(calls, source, await resolveDestination(options.to), options.signal);
      return { kind: "artifact", name: options.name, mediaType: options.mediaType ?? defaultType(source), ...content };
    },
    download: (part, options) => download(calls, part, options?.signal),
    read: async (part, options) => {
      const chunks: Uint8Array[] = [];
      for await (const chunk of download(calls, part, options?.signal)) chunks.push(chunk);
      return Buffer.concat(chunks);
    },
    remove: async (part) => {
      assertArtifact(part);
      return (await calls.write({ step: "remove", digest: part.digest })).removed ?? 0;
    },
  };
}

const defaultType = (source: FileSource): string =>
  source instanceof Blob && source.type !== "" ? source.type : "application/octet-stream";

function assertUploadOptions({ name, to }: Partial<FileUploadOptions> = {}): void {
  if (typeof name !== "string" || name === "") throw badRequest("a file needs a name");
  if (to?.kind === undefined)
    throw badRequest("a file needs a destination", 'pass one such as to: { kind: "dm", to: "bob" }');
}

function assertArtifact(part: { readonly kind: string } | undefined): void {
  if (part?.kind !== "artifact" || !isPart(part)) throw badRequest("this is not a valid artifact part");
}

async function store(
  calls: FileCalls,
  source: FileSource,
  to: Destination,
  signal: AbortSignal | undefined,
): Promise<Pick<ArtifactPart, "digest" | "size">> {
  const upload = Buffer.from(randomBytes(16)).toString("hex");
  const hash = createHash("sha256");
  const chunks = chunksOf(source);
  const nextChunk = async () => (await cancellable(() => chunks.next(), signal)).value;
  let size = 0;
  let after = 0;
  try {
    for (let chunk = await nextChunk(); chunk !== undefined; chunk = await nextChunk()) {
      hash.update(chunk);
      size += chunk.length;
      const minSize = Math.max(size, knownSize(source));
      const { seq } = await calls.write(
        { step: "append", upload, after, minSize, base64: chunk.toString("base64") },
        signal,
      );
      if (seq === undefined) throw malformedReply("the reply to a file's chunk has no sequence");
      after = seq;
    }
    const digest = `sha256:${hash.digest("hex")}`;
    const deadlineMs = CHUNK_DEADLINE_MS + Math.ceil(size / MIN_VERIFIED_BYTES_PER_MS);
    await calls.write({ step: "finish", upload, digest, to }, signal, deadlineMs);
    return { digest, size };
  } catch (error) {
    // Closes the source without waiting, because it may be stalled.
    void chunks.return(undefined).catch(() => undefined);
    await calls.abort(upload);
    throw error;
  }
}

async function* download(
  calls: FileCalls,
  part: ArtifactPart,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  assertArtifact(part);
  const hash = createHash("sha256");
  let size = 0;
  for await (const chunk of fetchChunks(calls, part.digest, signal)) {
    size += chunk.length;
    if (size > part.size) throw mismatch(`the file is larger than the ${part.size} bytes that its part states`);
    hash.update(chunk);
    yield chunk;
  }
  if (`sha256:${hash.digest("hex")}` !== part.digest)
    throw mismatch("the fetched bytes do not match the file's digest");
}

/** If the file is removed meanwhile, it continues in another with the same digest that the caller may read. */
async function* fetchChunks(
  calls: FileCalls,
  digest: string,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  let yielded = 0;
  let offset = 0;
  let answer: FileReadAnswer = await calls.read({ digest }, signal);
  const tried = new Set<string>();
  for (;;) {
    const chunk = Buffer.from(answer.base64, "base64");
    const fresh = chunk.subarray(yielded - offset);
    offset += chunk.length;
    yielded += fresh.length;
    if (fresh.length > 0) yield fresh;
    const { cursor } = answer;
    if (cursor === undefined) return;
    try {
      answer = await calls.read({ digest, cursor }, signal);
    } catch (error) {
      if (!isCode(error, ErrorCode.NotFound) || tried.has(cursor.file)) throw error;
      tried.add(cursor.file);
      offset = 0;
      answer = await calls.read({ digest }, signal);
    }
  }
}

const mismatch = (message: string): CotalError =>
  new CotalError(ErrorCode.ContractMismatch, message, {
    next: "do not use these bytes; ask the sender to send the file again",
  });
