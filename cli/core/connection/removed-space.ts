/** Ends a command whose space is removed. To a connection, that looks the same as an outage. */
import { existsSync } from "node:fs";
import { retry } from "../../../shared/core/async/retry.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { isBeingRemoved, trustPaths } from "../../../shared/identity/keys/folder.ts";
import type { Target } from "./target.ts";

const POLL_MS = 1000;
/** `deploy/desk` replaces the operator's files, so they may be missing for a moment. */
const MISSES_IF_REMOVED = 3;

/** Only the operator's state directory shows a removal. For anyone else, this just calls `run`. */
export async function unlessSpaceIsRemoved<T>({ state, space }: Target, run: () => Promise<T>): Promise<T> {
  const isPresent = (): boolean => existsSync(trustPaths(state).operatorCreds(space)) && !isBeingRemoved(state, space);
  if (!isPresent()) return run();
  const finished = new AbortController();
  const watch = async (): Promise<never> => {
    let misses = 0;
    await retry({ until: () => misses === MISSES_IF_REMOVED, delay: POLL_MS, signal: finished.signal }, () => {
      misses = isPresent() ? 0 : misses + 1;
    });
    throw removedError(space);
  };
  try {
    return await Promise.race([run(), watch()]);
  } catch (thrown) {
    throw isPresent() ? thrown : removedError(space);
  } finally {
    finished.abort();
  }
}

const removedError = (space: string): Error =>
  new CotalError(ErrorCode.NotFound, `space ${space} was removed, with its runs`, {
    next: "a task's commits are kept; list their branches with git branch --list 'cotal*'",
  });
