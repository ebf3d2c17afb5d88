/**
 * Keeps a sandbox's login the same as the user's.
 *
 * A mount stays with the file that it was made from. When the user's program renews its login by replacing that file,
 * the sandbox still has the old one, which no longer has a name. The runner holds it open, and copies changes both
 * ways, because a renewal on either side invalidates the other's refresh token. If both change, the user's wins.
 */
import { fstatSync, ftruncateSync, openSync, readFileSync, readSync, realpathSync, statSync, writeSync } from "node:fs";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { isObject, parseJson } from "../../../../shared/core/contract/json.ts";
import { writePrivateInSharedFolder } from "../../../../shared/identity/keys/folder.ts";
import type { RunnerContext } from "../context.ts";

const POLL_MS = 500;
const MAX_LOGIN_BYTES = 1024 * 1024;

/** Call before the program starts. */
export function shareLogin({ status, stopping, fail }: RunnerContext, path: string): void {
  const warn = (error: unknown): void =>
    status.warn("login", `its sandbox cannot share renewals of ${path}: ${String(error)}`);
  try {
    const copyChanges = loginCopier(path);
    const update = (): void => {
      if (status.get().state === "starting") return;
      try {
        if (copyChanges()) return;
        fail(notExecuted(ErrorCode.Unavailable, `${path} was replaced, so the sandbox must be made again`));
      } catch (error) {
        warn(error);
      }
    };
    // A change of status covers the start and end of each turn.
    status.watch(update, stopping);
    setInterval(update, POLL_MS).unref();
    process.once("exit", update);
  } catch (error) {
    warn(error);
  }
}

/** The returned function returns false if only a new sandbox can get the user's login. */
function loginCopier(path: string): () => boolean {
  const held = openSync(path, "r+");
  /** If the file is replaced while the sandbox is being made, it is not known which one was mounted. */
  let isMounted = false;
  let shared: string | undefined;
  return () => {
    const [inside, outside] = [fstatSync(held), statSync(path, { throwIfNoEntry: false })];
    if (inside.ino === outside?.ino && inside.dev === outside.dev) return (isMounted = true);
    // A file that the user has moved aside, as when changing accounts, must not be overwritten.
    if (!isMounted || inside.nlink > 0) return false;
    if (Math.max(inside.size, outside?.size ?? 0) > MAX_LOGIN_BYTES) throw new Error("it is larger than 1 MiB");
    const theirs = outside === undefined ? "{}" : readFileSync(path, "utf8").trim();
    if (theirs !== shared) {
      ftruncateSync(held, writeSync(held, theirs, 0));
      shared = theirs;
      return true;
    }
    const buffer = Buffer.alloc(inside.size);
    const ours = buffer.toString("utf8", 0, readSync(held, buffer, { position: 0 })).trim();
    // A file that is still being written is not valid JSON.
    if (ours !== shared && outside !== undefined && isObject(parseJson(ours))) {
      writePrivateInSharedFolder(realpathSync(path), ours);
      shared = ours;
    }
    return true;
  };
}
