/**
 * Resource limits for schemas. Servers and callers run schemas written by others, so every cost is bounded. Exceeding a
 * limit causes `contract-invalid`.
 *
 * The specification defines `documentBytes` through `compiled`. The rest are Cotal's own. They bound memory and the
 * cost of one pattern match, which the meter cannot interrupt.
 */
import { CotalError, ErrorCode } from "../../../core/contract/errors.ts";

export const SchemaLimit = {
  /** Size of one document in canonical form. */
  documentBytes: 256 * 1024,
  /** Bytes of all members of a closure together. */
  closureBytes: 1024 * 1024,
  /** Nesting depth of arrays and objects, including the root. */
  nesting: 32,
  /** Consecutive references that apply to the same value. */
  refChain: 32,
  /** Work units (`meter.ts`). They replace the specification's 100 ms and 10 ms, which depend on the machine. */
  compileWork: 1_200_000,
  validationWork: 500_000,
  /** Number of cached compiled schemas. */
  compiled: 256,

  /** Pattern length in UTF-16 code units, and compiled size in RE2 instructions. */
  patternLength: 1000,
  patternProgram: 4000,
  /** Limit on one match, as RE2 instructions times text length. It takes about 20 ms in the worst case. */
  patternSteps: 2_000_000,
  /** Size of one pattern's state cache, in bytes. */
  patternStates: 64 * 1024,
  /** Estimated total size of the cached compiled schemas. */
  compiledBytes: 128 * 1024 * 1024,
} as const;

/** Creates a `contract-invalid` error. It has no outcome, because only the caller knows whether the command ran. */
export function contractInvalid(message: string, next?: string, cause?: unknown): CotalError {
  return new CotalError(ErrorCode.ContractInvalid, message, {
    next: next ?? "fix the contract; see the manual for the schema rules and limits",
    ...(cause === undefined ? {} : { cause }),
  });
}

/** Adds a location to the message of any `contract-invalid` error that `run` throws. */
export function atLocation<T>(location: string, run: () => T): T {
  try {
    return run();
  } catch (thrown) {
    if (!(thrown instanceof CotalError) || thrown.code !== ErrorCode.ContractInvalid) throw thrown;
    throw contractInvalid(`${location}: ${thrown.message}`, thrown.next, thrown.cause);
  }
}
