/** Turns problems in a workflow into diagnostics with a position, a code frame (source excerpt) and a fix. */
import { CotalError, ErrorCode, Outcome } from "../protocol/base/errors.ts";
import { CODES, type Code } from "./codes.ts";
import { LIMITS } from "./limits.ts";
import type { Diagnostic } from "./types.ts";

/** The line counts from 1 and the column from 0, as in Acorn. */
export type Position = { readonly line: number; readonly column: number };
export type SourceFile = { readonly file: string; readonly source: string };

/** `message` and `fix` default to the code's entry in `CODES`. */
export type Problem = {
  readonly code: Code;
  readonly message?: string | undefined;
  readonly fix?: string | undefined;
  readonly at?: Position | undefined;
  readonly step?: string | undefined;
};

const FRAME_WIDTH = 120;

export function truncate(text: string, length: number = LIMITS.messageLength): string {
  return (text.length > length ? `${text.slice(0, length)}...` : text).toWellFormed();
}

export function diagnose({ file, source }: SourceFile, { code, message, fix, at, step }: Problem): Diagnostic {
  return {
    code,
    // The only warning: branches given as an array, and so identified by position.
    severity: code === "L3023" ? "warning" : "error",
    message: truncate(message ?? CODES[code][0]),
    fix: fix ?? CODES[code][1],
    file,
    ...(at && { line: at.line, column: at.column + 1, frame: codeFrame(source, at) }),
    ...(step !== undefined && { step }),
  };
}

function codeFrame(source: string, { line, column }: Position): string {
  const text = source.split(/\r\n|[\n\r\u2028\u2029]/, line)[line - 1] ?? "";
  const from = column < FRAME_WIDTH ? 0 : column - FRAME_WIDTH / 2;
  const shown = truncate(text.slice(from), FRAME_WIDTH).replace(/\p{Cc}/gu, " ");
  return `${line} | ${shown}\n${" ".repeat(String(line).length)} | ${" ".repeat(column - from)}^`;
}

function headline({ file, line, column, severity, code, message }: Diagnostic): string {
  const location = [file, line, column].filter(Boolean).join(":");
  return `${location && `${location}: `}${severity} ${code}: ${message}`;
}

/** Returns several lines of text without control characters, since a message may quote an agent. */
export function formatDiagnostic(diagnostic: Diagnostic): string {
  const { frame, step, fix } = diagnostic;
  return [headline(diagnostic), ...(frame?.split("\n") ?? []), ...(step ? [`step: ${step}`] : []), `fix: ${fix}`]
    .map((line) => line.replace(/\p{Cc}/gu, " "))
    .join("\n  ");
}

/** An invalid program, pin or fork. The message describes the first diagnostic. */
export class LanguageError extends CotalError {
  readonly diagnostics: readonly [Diagnostic, ...Diagnostic[]];

  constructor(first: Diagnostic, ...others: Diagnostic[]) {
    // L5xxx codes are about a run's stored state, not about the request.
    const code = first.code.startsWith("L5") ? ErrorCode.FailedPrecondition : ErrorCode.BadRequest;
    const more = others.length > 0 ? ` (and ${others.length} more)` : "";
    super(code, headline(first) + more, { next: first.fix, outcome: Outcome.NotExecuted });
    this.diagnostics = [first, ...others];
  }
}
