/**
 * Command output: text, or with `--json` one object per line, each with a `kind`.
 *
 * Invariants
 * 1. With `--json`, only objects are printed: results and the final error on stdout, notices on stderr.
 * 2. Colour is used only on a terminal, and never with `NO_COLOR`.
 * 3. A closed output (`| head`) exits quietly. A command that needs to clean up first uses `outputFailureSignal`.
 */
import { styleText } from "node:util";
import { type CotalError, ErrorCode, systemCode } from "../../../shared/core/contract/errors.ts";
import { wellFormedJson } from "../../../shared/core/contract/json.ts";
import { Exit, UsageError } from "../exit.ts";
import { oneLine } from "./text.ts";

export type Item = { readonly kind: string; readonly [field: string]: unknown };
export type WriteResult = "written" | Error;
type Style = "bold" | "dim" | "green" | "yellow" | "red" | "cyan";

export type Output = {
  readonly json: boolean;
  /** Prints a result on stdout: the object with `--json`, otherwise the lines. */
  readonly item: (item: Item, ...lines: readonly string[]) => void;
  /** Prints text on stdout, except with `--json`. For a table of results that `item` printed only as objects. */
  readonly lines: (...lines: readonly string[]) => void;
  /** Like `item`, but resolves once the operating system has accepted the output or the write has failed. */
  readonly write: (item: Item, text: string) => Promise<WriteResult>;
  /** Prints a hint on stderr, except with `--json`. */
  readonly note: (...lines: readonly string[]) => void;
  /** Prints a warning or event on stderr: the object with `--json`, otherwise the text. */
  readonly notice: (item: Item, text: string) => void;
  readonly error: (error: CotalError) => void;
  readonly style: (style: Style, text: string) => string;
};

export function createOutput(json: boolean): Output {
  const style = (name: Style, text: string, stream: NodeJS.WriteStream): string =>
    // Node checks for a terminal, NO_COLOR and FORCE_COLOR.
    styleText(name, text, { stream, validateStream: true });
  return {
    json,
    style: (name, text) => style(name, text, process.stdout),
    item: (item, ...lines) => {
      if (json) process.stdout.write(`${wellFormedJson(item)}\n`);
      else for (const line of lines) process.stdout.write(`${line}\n`);
    },
    lines: (...lines) => {
      if (!json) for (const line of lines) process.stdout.write(`${line}\n`);
    },
    write: (item, text) =>
      new Promise((resolve) => {
        process.stdout.write(`${json ? wellFormedJson(item) : text}\n`, (error) => resolve(error ?? "written"));
      }),
    note: (...lines) => {
      if (json) return;
      for (const line of lines) process.stderr.write(`${line}\n`);
    },
    notice: (item, text) => {
      process.stderr.write(`${json ? wellFormedJson(item) : style("yellow", text, process.stderr)}\n`);
    },
    error: (error) => {
      const { code, message, next = defaultNextStep(error), outcome } = error;
      if (json) {
        // The outcome tells a script whether a retry is safe. A usage error sent no request, so it has none.
        const outcomeField = error instanceof UsageError || outcome === undefined ? {} : { outcome };
        process.stdout.write(`${wellFormedJson({ kind: "error", code, message, next, ...outcomeField })}\n`);
      } else {
        const prefix = style("red", `cotal: ${code}:`, process.stderr);
        process.stderr.write(`${prefix} ${oneLine(message)}\n  next: ${oneLine(next)}\n`);
      }
    },
  };
}

function defaultNextStep({ code }: CotalError): string {
  return code === ErrorCode.BadRequest ? "see cotal COMMAND --help" : "run cotal doctor to diagnose the problem";
}

const STREAMS = [process.stdout, process.stderr];

/** A closed pipe (`| head`) is a normal way to finish; any other write error is a failure. */
export function writeErrorExit(error: unknown): Exit {
  return systemCode(error) === "EPIPE" ? Exit.Done : Exit.Refused;
}

/** Exits as soon as stdout or stderr fails. */
export function watchBrokenPipe(): void {
  for (const stream of STREAMS) {
    stream.on("error", (error) => process.exit(writeErrorExit(error)));
  }
}

/** Disables the exit on write errors, and returns a signal that aborts with the error instead. */
export function outputFailureSignal(): AbortSignal {
  const broken = new AbortController();
  for (const stream of STREAMS) {
    stream.removeAllListeners("error");
    stream.on("error", (error) => broken.abort(error));
  }
  return broken.signal;
}
