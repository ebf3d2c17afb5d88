/**
 * The transcripts that this manager has received, as files named `OWNER-DIGEST`. Only that owner's spawns can use one.
 * The digest, called `hex` here, is the transcript's SHA-256.
 *
 * Invariant: a file has that name only after its digest and format were verified.
 */
import * as fs from "node:fs";
import { join } from "node:path";
import { LogEntry } from "../../../shared/agents/contract/manager-shapes.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { HostArgs } from "../host-api.ts";
import { parseOwn } from "../runner/files.ts";

/** How long an upload or a staged transcript is kept without being used. */
export const TRANSFER_IDLE_MS = 600_000;

export type Staging = {
  /** Stores `piece`, one chunk of an upload, if it is given. Returns whether the whole transcript is here. */
  readonly stage: (args: HostArgs<"stage">) => boolean;
  /** Throws `not-found` if the transcript is not here. */
  readonly read: (owner: string, hex: string) => string;
  readonly removeIdle: (now?: number) => void;
};

export function openStaging(directory: string): Staging {
  const pathOf = (owner: string, hex: string): string => join(directory, `${owner}-${hex}`);
  return {
    stage: ({ owner, hex, piece }) => {
      const path = pathOf(owner, hex);
      if (touch(path)) return true;
      if (piece === undefined) return false;
      fs.mkdirSync(directory, { recursive: true, mode: 0o700 });
      const partial = `${path}.part`;
      writeAt(partial, piece.offset, Buffer.from(piece.base64, "base64"));
      if (!piece.isLast) return false;
      verify(fs.readFileSync(partial), hex);
      fs.renameSync(partial, path);
      return true;
    },
    read: (owner, hex) => {
      if (touch(pathOf(owner, hex))) return fs.readFileSync(pathOf(owner, hex), "utf8");
      const next = "transfer it to the manager that will run the agent, and spawn within ten minutes";
      throw notExecuted(ErrorCode.NotFound, "the manager does not have the transcript to resume from", next);
    },
    removeIdle: (now = Date.now()) => {
      for (const name of fs.existsSync(directory) ? fs.readdirSync(directory) : []) {
        if (fs.statSync(join(directory, name)).mtimeMs < now - TRANSFER_IDLE_MS) fs.rmSync(join(directory, name));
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

function verify(bytes: Buffer, hex: string): void {
  if (digestHex(digestOf(bytes)) !== hex) {
    throw notExecuted(ErrorCode.Conflict, "the received transcript does not match its digest", "transfer it again");
  }
  let lastSeq = 0;
  for (const [index, line] of bytes.toString().trimEnd().split("\n").entries()) {
    const seq = LogEntry.safeParse(parseOwn(line)).data?.seq ?? 0;
    if (seq <= lastSeq) throw badRequest(`line ${index + 1} of the transcript is not a log entry with a higher seq`);
    lastSeq = seq;
  }
}
