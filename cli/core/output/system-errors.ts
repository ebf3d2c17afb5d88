/** Maps common file system errors to errors with a next step, so that they are not reported as `internal`. */
import { CotalError, ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";

type Fault = { readonly code: ErrorCode; readonly what: string; readonly next: string };

const PERMISSION_HINT = "run the command as the file's owner, or choose another directory with --state DIR";
const FAULTS: Readonly<Record<string, Fault>> = {
  EACCES: { code: ErrorCode.PermissionDenied, what: "is not accessible to this user", next: PERMISSION_HINT },
  EPERM: { code: ErrorCode.PermissionDenied, what: "is not accessible to this user", next: PERMISSION_HINT },
  ENOENT: { code: ErrorCode.NotFound, what: "does not exist", next: "check the path" },
  EROFS: {
    code: ErrorCode.FailedPrecondition,
    what: "is on a read-only file system",
    next: "choose a writable directory with --state DIR",
  },
  ENOSPC: {
    code: ErrorCode.ResourceExhausted,
    what: "cannot be written: the disk is full",
    next: "free some disk space",
  },
  EDQUOT: {
    code: ErrorCode.ResourceExhausted,
    what: "cannot be written: the disk quota is exceeded",
    next: "free some disk space or raise the quota",
  },
  ENOTDIR: {
    code: ErrorCode.FailedPrecondition,
    what: "has a parent that is not a directory",
    next: "check the path",
  },
  EISDIR: { code: ErrorCode.FailedPrecondition, what: "is a directory, not a file", next: "pass the path of a file" },
};

export function toDisplayError(thrown: unknown): CotalError {
  const { code, path } = systemError(thrown);
  const fault = code === undefined ? undefined : FAULTS[code];
  if (fault === undefined || path === undefined) return toCotalError(thrown);
  return new CotalError(fault.code, `${path} ${fault.what} (${code})`, { next: fault.next, cause: thrown });
}

function systemError(thrown: unknown): { readonly code?: string; readonly path?: string } {
  if (!(thrown instanceof Error) || thrown instanceof CotalError) return {};
  const { code, path } = thrown as NodeJS.ErrnoException;
  return { ...(typeof code === "string" ? { code } : {}), ...(typeof path === "string" ? { path } : {}) };
}
