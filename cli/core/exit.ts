/** The CLI's exit codes, which scripts rely on, and argument parsers that fail with the usage code. */
import {
  CotalError,
  type CotalErrorOptions,
  ErrorCode,
  Outcome,
  toCotalError,
} from "../../shared/core/contract/errors.ts";

/** `Refused`: any error that has no other exit code. `Findings`: the command found problems or unfinished work. */
export const Exit = { Done: 0, Refused: 1, Usage: 2, Unreachable: 3, TimedOut: 4, Findings: 5 } as const;
export type Exit = (typeof Exit)[keyof typeof Exit];

/** An invalid command line. No request was sent. */
export class UsageError extends CotalError {
  constructor(message: string, options: CotalErrorOptions = {}) {
    super(ErrorCode.BadRequest, message, { outcome: Outcome.NotExecuted, ...options });
  }
}

export function exitCodeForError(thrown: unknown): Exit {
  if (thrown instanceof UsageError) return Exit.Usage;
  switch (toCotalError(thrown).code) {
    case ErrorCode.Unavailable:
      return Exit.Unreachable;
    case ErrorCode.DeadlineExceeded:
      return Exit.TimedOut;
    default:
      return Exit.Refused;
  }
}

/** Runs an argument parser, converting its `bad-request` errors to usage errors. */
export function argument<T>(parse: () => T): T {
  try {
    return parse();
  } catch (thrown) {
    if (!(thrown instanceof CotalError) || thrown.code !== ErrorCode.BadRequest) throw thrown;
    throw new UsageError(thrown.message, thrown.next === undefined ? {} : { next: thrown.next });
  }
}

/** Returns a parser for an integer option between `min` and `max`, inclusive. */
export function wholeNumber(name: string, min: number, max: number): (text: string) => number {
  return (text) => {
    const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
    if (value >= min && value <= max) return value;
    throw new UsageError(`${name} takes a whole number from ${min} to ${max}, not ${JSON.stringify(text)}`);
  };
}

export function parseCommaList(text: string): string[] {
  return text
    .split(",")
    .map((entry) => entry.trim())
    .filter((entry) => entry !== "");
}

/** Parses a comma-separated option that may be repeated. */
export function collectList(text: string, previous: readonly string[] = []): string[] {
  return [...previous, ...parseCommaList(text)];
}
