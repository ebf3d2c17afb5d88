/**
 * The transcripts, or the files for turns, that this manager has received. Each is named `OWNER-DIGEST`, and only that
 * owner can use it. The digest, called `hex` here, is its SHA-256.
 *
 * Invariant: a file has that name only after its digest and format were verified.
 */
import * as fs from "node:fs";
import { join } from "node:path";
import { makeFolderDurably, renameDurably } from "../../../shared/core/durable-files.ts";
import { LogEntry } from "../../../shared/agents/contract/manager-shapes.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { HostArgs } from "../host-api.ts";
import { parseOwn } from "../runner/files.ts";
import { MAX_UPLOAD_BYTES } from "../../../shared/agents/contract/upload-limits.ts";

/** How long an upload or a staged transcript is kept without being used. */
export const TRANSFER_IDLE_MS = 600_000;

type Kind = {
  readonly noun: string;
  readonly idleMs: number;
  readonly maxBytes?: { readonly each: number; readonly perOwner: number };
  readonly checkFormat?: (bytes: Buffer) => void;
};

const TRANSCRIPTS: Kind = { noun: "transcript", idleMs: TRANSFER_IDLE_MS, checkFormat: checkTranscript };
export const UPLOADS: Kind = {
  noun: "file",
  idleMs: 7 * 86_400_000,
  maxBytes: { each: MAX_UPLOAD_BYTES, perOwner: 500 * 2 ** 20 },
};
/** A small file counts as this much, which also limits the number of files. */
const MIN_COUNTED_BYTES = 256 * 1024;

export type Staging = {
  /** Stores `piece`, one chunk of an upload, if it is given. Returns whether the whole file is here. */
  readonly stage: (args: HostArgs<"stage">) => boolean;
  /** Returns the file's path, if it is here. */
  readonly find: (owner: string, hex: string) => string | undefined;
  /** Throws `not-found` if the transcript is not here. */
  readonly read: (owner: string, hex: string) => string;
  readonly removeIdle: (now?: number) => void;
};

export function openStaging(directory: string, kind: Kind = TRANSCRIPTS): Staging {
  const pathOf = (owner: string, hex: string): string => join(directory, `${owner}-${hex}`);
  const assertRoom = (owner: string, size: number, isNew: boolean): void => {
    if (kind.maxBytes === undefined) return;
    const { each, perOwner } = kind.maxBytes;
    if (size > each) throw badRequest(`a ${kind.noun} can have at most ${each} bytes`);
    if (!isNew) return;
    const sizeOf = (name: string): number =>
      name.endsWith(".part") ? each : Math.max(MIN_COUNTED_BYTES, fs.statSync(join(directory, name)).size);
    const own = fs.readdirSync(directory).filter((name) => name.startsWith(`${owner}-`));
    if (own.reduce((total, name) => total + sizeOf(name), each) <= perOwner) return;
    const message = `your uploaded files have reached the limit of ${perOwner / 2 ** 20} MiB`;
    throw notExecuted(ErrorCode.ResourceExhausted, message, "wait: a file is removed after a week without use");
  };
  return {
    find: (owner, hex) => (touch(pathOf(owner, hex)) ? pathOf(owner, hex) : undefined),
    stage: ({ owner, hex, piece }) => {
      const path = pathOf(owner, hex);
      if (touch(path)) return true;
      if (piece === undefined) return false;
      makeFolderDurably(directory);
      const partial = `${path}.part`;
      const bytes = Buffer.from(piece.base64, "base64");
      assertRoom(owner, piece.offset + bytes.length, !fs.existsSync(partial));
      writeAt(partial, piece.offset, bytes);
      if (!piece.isLast) return false;
      verify(fs.readFileSync(partial), hex, kind);
      renameDurably(partial, path);
      return true;
    },
    read: (owner, hex) => {
      if (touch(pathOf(owner, hex))) return fs.readFileSync(pathOf(owner, hex), "utf8");
      const next = "transfer it to the manager that will run the agent, and spawn within ten minutes";
      throw notExecuted(ErrorCode.NotFound, "the manager does not have the transcript to resume from", next);
    },
    removeIdle: (now = Date.now()) => {
      for (const name of fs.existsSync(directory) ? fs.readdirSync(directory) : []) {
        const idleMs = name.endsWith(".part") ? TRANSFER_IDLE_MS : kind.idleMs;
        if (fs.statSync(join(directory, name)).mtimeMs < now - idleMs) fs.rmSync(join(directory, name));
      }
    },
  };
}

/** Marks a file as used. Returns false if it does not exist. */
function touch(path: string): boolean {
  if (!fs.existsSync(path)) return false;
  fs.utimesSync(path, new Date(), new Date());
  return true;
}

/** Neither truncates nor appends, so that a repeated piece changes nothing. */
function writeAt(path: string, offset: number, bytes: Buffer): void {
  const file = fs.openSync(path, fs.constants.O_WRONLY | fs.constants.O_CREAT, 0o600);
  try {
    fs.writeSync(file, bytes, 0, bytes.length, offset);
    fs.fsyncSync(file);
  } finally {
    fs.closeSync(file);
  }
}

function verify(bytes: Buffer, hex: string, { noun, checkFormat }: Kind): void {
  if (digestHex(digestOf(bytes)) !== hex) {
    throw notExecuted(ErrorCode.Conflict, `the received ${noun} does not match its digest`, "transfer it again");
  }
  checkFormat?.(bytes);
}

function checkTranscript(bytes: Buffer): void {
  let lastSeq = 0;
  for (const [index, line] of bytes.toString().trimEnd().split("\n").entries()) {
    const seq = LogEntry.safeParse(parseOwn(line)).data?.seq ?? 0;
    if (seq <= lastSeq) throw badRequest(`line ${index + 1} of the transcript is not a log entry with a higher seq`);
    lastSeq = seq;
  }
}
