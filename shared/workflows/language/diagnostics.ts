/** Turns problems in a workflow into diagnostics with a position, a code frame (source excerpt) and a fix. */
import { posix } from "node:path";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { CODES, type Code } from "./codes.ts";
import { LIMITS } from "./limits.ts";
import type { Diagnostic } from "./types.ts";

/** The line counts from 1 and the column from 0, as in Acorn. */
export type Position = {
  readonly line: number;
  readonly column: number;
  /** Set in an imported file. Its path is relative to the directory of the program's main file. */
  readonly imported?: SourceFile | undefined;
};
export type SourceFile = { readonly file: string; readonly source: string };

/** `message` and `fix` default to the code's entry in `CODES`. */
export type Problem = {
  readonly code: Code;
  readonly message?: string | undefined;
  readonly fix?: string | undefined;
  readonly at?: Position | undefined;
  readonly step?: string | undefined;
  readonly callee?: string | undefined;
  readonly severity?: Diagnostic["severity"];
};

const FRAME_WIDTH = 120;

/** Programs can read these messages, so for replay a cut character must still become U+FFFD, unlike in `keepStart`. */
export function truncate(text: string, length: number = LIMITS.messageLength): string {
  return (text.length > length ? `${text.slice(0, length)}...` : text).toWellFormed();
}

export function diagnose(main: SourceFile, { code, message, fix, at, step, callee, severity }: Problem): Diagnostic {
  const [title, defaultFix] = CODES[code];
  const cause = truncate(message ?? title);
  const titles = { title, cause };
  const file = at?.imported ? posix.join(posix.dirname(main.file), at.imported.file) : main.file;
  const where = at && { file, line: at.line, column: at.column + 1, frame: codeFrame(main.source, at) };
  return {
    code,
    severity: severity ?? "error",
    message: cause,
    fix: fix ?? defaultFix,
    file,
    ...where,
    ...(step !== undefined && { step }),
    // The standard language's names for the same facts.
    ...titles,
    ...(where && { where }),
    ...(callee !== undefined && { callee }),
  };
}

function codeFrame(source: string, { line, column, imported }: Position): string {
  const text = (imported?.source ?? source).split(/\r\n|[\n\r\u2028\u2029]/, line)[line - 1] ?? "";
  const from = column < FRAME_WIDTH ? 0 : column - FRAME_WIDTH / 2;
  const shown = truncate(text.slice(from), FRAME_WIDTH).replace(/\p{Cc}/gu, " ");
  // A failed run's error has a line and a frame but no file, so the frame names an imported file.
  const label = imported ? `${truncate(imported.file, FRAME_WIDTH)}:${line}` : String(line);
  return `${label} | ${shown}\n${" ".repeat(label.length)} | ${" ".repeat(column - from)}^`;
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
