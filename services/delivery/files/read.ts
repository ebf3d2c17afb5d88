/**
 * The `file-read` command.
 *
 * Invariants
 * 1. The caller's current rights are checked against the file's record before every chunk.
 * 2. A file that the caller may not read looks like one that does not exist.
 */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Caller, dotForm } from "../../../shared/core/contract/principals.ts";
import type { StoredFile } from "../../../shared/messaging/contract/file-store.ts";
import type { FileReadAnswer, FileReadArgs } from "../../../shared/messaging/contract/files.ts";
import type { Destination } from "../../../shared/messaging/contract/recipients-shapes.ts";
import type { AclReader, ReadAcl } from "../mediator/read-list.ts";
import type { FileTelemetry } from "../telemetry/files.ts";
import type { FileStore } from "../file-store/store.ts";

export type ReadDeps = {
  readonly store: FileStore;
  readonly acl: AclReader;
  readonly isOpen: boolean;
  readonly telemetry: FileTelemetry;
};

export async function readFile(deps: ReadDeps, caller: Caller, args: FileReadArgs): Promise<FileReadAnswer> {
  const acl = await deps.acl(caller);
  for await (const file of candidates(deps, caller, acl, args)) {
    if (!deps.isOpen && !mayRead(file, caller, acl)) continue;
    const chunk = await deps.store.chunkAfter(file, args.cursor?.after ?? 0);
    if (chunk === undefined || chunk.seq > file.lastSeq) continue;
    const { data, seq } = chunk;
    deps.telemetry.onTransfer("download", data.length);
    const base64 = Buffer.from(data.buffer, data.byteOffset, data.length).toString("base64");
    return seq === file.lastSeq ? { base64 } : { base64, cursor: { file: file.id, after: seq } };
  }
  throw notExecuted(
    ErrorCode.NotFound,
    "the file is not available: it has expired, was removed, or was not uploaded for you",
    "ask its sender to send it again",
  );
}

async function* candidates(
  { store, isOpen }: ReadDeps,
  caller: Caller,
  acl: ReadAcl,
  { digest, cursor }: FileReadArgs,
): AsyncGenerator<StoredFile> {
  if (cursor !== undefined) {
    const file = (await store.record(cursor.file))?.file;
    if (file?.digest === digest) yield file;
    return;
  }
  // Nothing is private in an open space.
  const readers = isOpen ? [undefined] : destinationsOf(caller, acl);
  for (const reader of readers) for await (const { file } of store.find(digest, reader)) yield file;
}

function destinationsOf(caller: Caller, { role, list }: ReadAcl): Destination[] {
  const destinations: Destination[] = [{ kind: "dm", to: dotForm(caller.principal) }];
  if (role !== undefined) destinations.push({ kind: "ask", role });
  for (const channel of list) destinations.push({ kind: "chat", channel });
  return destinations;
}

function mayRead({ from, fromUid, to, toUid }: StoredFile, caller: Caller, acl: ReadAcl): boolean {
  const me = dotForm(caller.principal);
  if (from === me && fromUid === caller.uid) return true;
  switch (to.kind) {
    case "dm":
      return to.to === me && toUid === caller.uid;
    case "ask":
      return to.role === acl.role;
    case "chat":
      return acl.covers(to.channel);
  }
}
