/** Calls the file commands. All are safe to repeat, so a call waits and continues while a daemon or the broker restarts. */
import { retry } from "../../../core/async/retry.ts";
import { unlessAborted } from "../../../core/async/wait.ts";
import { CotalError, ErrorCode } from "../../../core/contract/errors.ts";
import { type Call, callBuiltin } from "../../../endpoints/client/caller.ts";
import { TRANSIENT_ERRORS } from "../../../endpoints/client/retry.ts";
import { FILES_CLUSTER, FILE_LIMIT, type FileReadArgs, type FileWriteArgs } from "../../contract/files.ts";

const BACKOFF = { baseMs: 100, capMs: 2000, jitter: 0.5 };
const MAX_OUTAGE_MS = 120_000;
export const CHUNK_DEADLINE_MS = 15_000;
const ABORT_DEADLINE_MS = 2000;

const isTemporary = ({ code, details }: CotalError): boolean =>
  TRANSIENT_ERRORS.has(code) && !details.some(({ kind }) => kind === FILE_LIMIT);

/** Throws `cancelled` as soon as the signal aborts. */
export async function cancellable<T extends object>(
  run: () => Promise<T>,
  signal: AbortSignal | undefined,
): Promise<T> {
  if (signal === undefined) return run();
  const result = signal.aborted ? undefined : await unlessAborted(run(), signal);
  if (result !== undefined) return result;
  throw new CotalError(ErrorCode.Cancelled, "the file transfer was cancelled", { cause: signal.reason });
}

export type FileCalls = ReturnType<typeof fileCalls>;

export function fileCalls(call: Call, isClosed: () => boolean) {
  const retryIf = (error: CotalError): boolean => isTemporary(error) && !isClosed();
  const withRetries = <T extends object>(attempt: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> =>
    cancellable(() => retry({ retryIf, delay: BACKOFF, timeoutMs: MAX_OUTAGE_MS, signal }, attempt), signal);
  const writeOnce = (args: FileWriteArgs, deadlineMs: number) =>
    callBuiltin(call, FILES_CLUSTER, "file-write", args, { deadlineMs });
  return {
    read: (args: FileReadArgs, signal?: AbortSignal) =>
      withRetries(() => callBuiltin(call, FILES_CLUSTER, "file-read", args, { deadlineMs: CHUNK_DEADLINE_MS }), signal),
    write: (args: FileWriteArgs, signal?: AbortSignal, deadlineMs = CHUNK_DEADLINE_MS) =>
      withRetries(() => writeOnce(args, deadlineMs), signal),
    /** Never rejects, because the service also removes abandoned uploads by itself. */
    abort: (upload: string) => writeOnce({ step: "abort", upload }, ABORT_DEADLINE_MS).catch(() => undefined),
  };
}
