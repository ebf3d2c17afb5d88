/**
 * The `file-write` command: uploads and removals.
 *
 * Invariants
 * 1. An upload's only state is its stored chunks, so any instance can continue it. One chunk is in memory at a time.
 * 2. A file's id is derived from its uploader's lifecycle, so nobody else can add to it, finish it or abort it.
 * 3. A file becomes readable only after its stored chunks were hashed. Nothing is shared between files with the same
 *    digest, so a caller must have the bytes to gain access to them.
 * 4. The quota counts the owner's stored chunks before each write. Writes that run at once can exceed it by a chunk each.
 *    A role's limit for each caller is checked when an upload finishes, so those can exceed it by a file each.
 */
import { createHash } from "node:crypto";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { directCount } from "../../../shared/core/broker/storage/pages.ts";
import { putMessage, unlessConflict } from "../../../shared/core/broker/storage/write.ts";
import { canonicalDigest, digestHex } from "../../../shared/core/contract/canonical.ts";
import { CotalError, ErrorCode, Outcome, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Caller, dotForm, parseDotForm } from "../../../shared/core/contract/principals.ts";
import { HeadRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import {
  type FileRef,
  type StoredFile,
  chunksOfIndex,
  encodeFileRecord,
} from "../../../shared/messaging/contract/file-store.ts";
import {
  FILE_CHUNK_BYTES,
  FILE_LIMIT,
  type FileStep,
  type FileWriteAnswer,
  type FileWriteArgs,
} from "../../../shared/messaging/contract/files.ts";
import type { ReadCallerLimits } from "../requests/role-limits.ts";
import type { FileTelemetry } from "../telemetry/files.ts";
import type { FileLimits, FileStore } from "../file-store/store.ts";

export type WriteDeps = {
  readonly store: FileStore;
  readonly limits: FileLimits;
  readonly isOpen: boolean;
  readonly telemetry: FileTelemetry;
  readonly readCallerLimits: ReadCallerLimits;
};

export async function writeFile(
  deps: WriteDeps,
  caller: Caller,
  args: FileWriteArgs,
  signal: AbortSignal,
): Promise<FileWriteAnswer> {
  switch (args.step) {
    case "append":
      return { seq: await append(deps, fileOf(caller, args.upload), args) };
    case "finish":
      await finish(deps, caller, args, signal);
      return {};
    case "abort":
      await abort(deps, fileOf(caller, args.upload));
      return {};
    case "remove":
      return { removed: await removeOwn(deps, caller, args.digest) };
  }
}

function fileOf({ principal, uid }: Caller, upload: string): FileRef {
  return { owner: principal.owner, id: digestHex(canonicalDigest([dotForm(principal), uid, upload])).slice(0, 32) };
}

async function append(deps: WriteDeps, ref: FileRef, { after, minSize, base64 }: FileStep<"append">): Promise<number> {
  const { store, limits, telemetry } = deps;
  const { nc, stream, subjects, writer } = store;
  assertSize(deps, minSize);
  if (after === 0) await assertSpaceHasRoom(deps);
  const data = Buffer.from(base64, "base64");
  const storedChunks = await directCount(nc, stream, subjects.chunksOfOwner(ref.owner));
  const hasRoom = (storedChunks + 1) * FILE_CHUNK_BYTES <= limits.quotaBytes;
  const seq = hasRoom ? await unlessConflict(putMessage(writer, stream, subjects.chunks(ref), data, after)) : undefined;
  if (seq !== undefined) {
    telemetry.onTransfer("upload", data.length);
    return seq;
  }
  // This may be a repeat of a request whose reply was lost.
  const stored = await store.chunkAfter(ref, after);
  if (stored !== undefined && data.equals(stored.data)) return stored.seq;
  if (hasRoom) {
    const isPreviousStored = after === 0 || (await store.chunkAfter(ref, after - 1))?.seq === after;
    throw stored === undefined && isPreviousStored ? stillWriting() : uploadLost();
  }
  telemetry.onRefused("quota");
  throw overLimit(
    `the files of the owner ${ref.owner} would exceed its quota of ${mebibytes(limits.quotaBytes)}`,
    "wait until older files expire, or ask the operator to raise COTAL_DELIVERY_FILE_QUOTA_MIB",
  );
}

async function finish(deps: WriteDeps, caller: Caller, args: FileStep<"finish">, signal: AbortSignal): Promise<void> {
  const { store } = deps;
  const { space, stream, subjects, writer } = store;
  const { digest, to } = args;
  const ref = fileOf(caller, args.upload);
  if ((await store.record(ref.id)) === undefined) {
    const toUid = to.kind === "dm" && !deps.isOpen ? await currentLifecycle(store, to.to) : undefined;
    const content = await verifyChunks(deps, ref, digest, signal);
    const file = { ...ref, ...content, digest, from: dotForm(caller.principal), fromUid: caller.uid, to, toUid };
    await assertWithinCallerLimit(deps, file);
    await unlessConflict(writer.create(stream, subjects.record(ref.id), encodeFileRecord(space, file)));
  }
  const record = await store.record(ref.id);
  if (record === undefined) throw stillWriting();
  const { file } = record;
  if (file === undefined) throw uploadLost();
  if (file.digest !== digest || canonicalDigest(file.to) !== canonicalDigest(to))
    throw badRequest("this upload was finished with another digest or destination", "start a new upload");
  for (const subject of subjects.indexEntries(file))
    await unlessConflict(writer.create(stream, subject, new Uint8Array()));
}

async function verifyChunks(
  deps: WriteDeps,
  ref: FileRef,
  digest: string,
  signal: AbortSignal,
): Promise<Pick<StoredFile, "size" | "chunks" | "lastSeq">> {
  const { store, telemetry } = deps;
  const hash = createHash("sha256");
  const content = { size: 0, chunks: 0, lastSeq: 0 };
  for await (const { data, seq } of store.entries(store.subjects.chunks(ref))) {
    if (signal.aborted)
      throw notExecuted(ErrorCode.Unavailable, "the file's verification was interrupted", "try again");
    hash.update(data);
    content.size += data.length;
    content.chunks += 1;
    content.lastSeq = seq;
    assertSize(deps, content.size);
  }
  if (content.chunks === 0) throw uploadLost();
  if (hash.digest("hex") === digestHex(digest)) return content;
  telemetry.onRefused("digest");
  throw badRequest("the uploaded bytes do not match the digest", "upload the file again");
}

async function currentLifecycle({ nc, space }: FileStore, address: string): Promise<string> {
  const recipient = parseDotForm(address);
  const head = recipient && (await bucketOf({ store: nc, space }, "records").read(ledgerKey.head(recipient), HeadRow));
  if (head?.value.state === "active") return head.value.lifecycleUid;
  throw notExecuted(ErrorCode.NotFound, `${address} has no inbox, so it could not read the file`, "check the address");
}

async function abort({ store, telemetry }: WriteDeps, ref: FileRef): Promise<void> {
  if ((await store.chunkAfter(ref, 0)) === undefined) return;
  const record = await store.record(ref.id);
  if (await store.remove(ref, record?.seq ?? 0)) telemetry.onRemoved("aborted");
}

async function removeOwn({ store, isOpen, telemetry }: WriteDeps, caller: Caller, digest: string): Promise<number> {
  const me = dotForm(caller.principal);
  let removed = 0;
  for await (const { file, seq } of store.find(digest, { kind: "dm", to: me })) {
    const isOwn = file.from === me && (isOpen || file.fromUid === caller.uid);
    if (!isOwn || !(await store.remove(file, seq))) continue;
    telemetry.onRemoved("requested");
    removed += 1;
  }
  return removed;
}

async function assertSpaceHasRoom({ store, limits, telemetry }: WriteDeps): Promise<void> {
  const storedChunks = await directCount(store.nc, store.stream, store.subjects.allChunks);
  if (storedChunks * FILE_CHUNK_BYTES < limits.spaceBytes) return;
  telemetry.onRefused("quota");
  throw overLimit(
    `this space's files have reached their limit of ${mebibytes(limits.spaceBytes)}`,
    "wait until older files expire, or ask the operator to raise COTAL_DELIVERY_FILE_SPACE_MIB",
  );
}

/** A refused upload is removed, so that it does not use the owner's quota until the sweep finds it. */
async function assertWithinCallerLimit(deps: WriteDeps, file: StoredFile): Promise<void> {
  const { store, telemetry, readCallerLimits } = deps;
  if (file.to.kind !== "ask") return;
  const { role } = file.to;
  const limits = await readCallerLimits(role);
  if (limits === undefined) return;
  let { chunks } = file;
  for await (const [subject] of store.listSubjects(store.subjects.indexOfSent(role, file.from)))
    chunks += chunksOfIndex(subject);
  if (chunks * FILE_CHUNK_BYTES <= limits.maxFileMiB * 2 ** 20) return;
  telemetry.onRefused("quota");
  await abort(deps, file);
  throw overLimit(
    `your files for the role ${role} would exceed its limit of ${limits.maxFileMiB} MiB for each caller`,
    "wait until your older files expire, or ask the operator to raise the role's maxFileMiB",
  );
}

function assertSize({ limits, telemetry }: WriteDeps, size: number): void {
  if (size <= limits.maxBytes) return;
  telemetry.onRefused("size");
  throw overLimit(
    `the file is larger than the limit of ${mebibytes(limits.maxBytes)}`,
    "send a smaller file, or ask the operator to raise COTAL_DELIVERY_FILE_MAX_MIB",
  );
}

const mebibytes = (bytes: number): string => `${bytes / 2 ** 20} MiB`;

const overLimit = (message: string, next: string): CotalError =>
  new CotalError(ErrorCode.ResourceExhausted, message, {
    outcome: Outcome.NotExecuted,
    next,
    details: [{ kind: FILE_LIMIT }],
  });

/** A cluster reports a conflict before the write that caused it can be read. */
const stillWriting = (): CotalError =>
  notExecuted(ErrorCode.Unavailable, "an earlier attempt is still being stored", "try again");

const uploadLost = (): CotalError =>
  notExecuted(ErrorCode.Expired, "the upload's earlier chunks are no longer stored", "upload the file again");
