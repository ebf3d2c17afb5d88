/** Asks the operator on a terminal. */
import { createInterface } from "node:readline";
import { Writable } from "node:stream";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { UsageError } from "../../../cli/core/exit.ts";

export type Question<T> = {
  readonly text: string;
  /** The option that gives the answer without a terminal. */
  readonly flag: string;
  /** What an empty answer means. Without it, an answer is required. */
  readonly fallback?: string | undefined;
  readonly isSecret?: boolean;
  /** Throws a `UsageError` for an invalid answer. */
  readonly parse: (text: string) => T;
};

export type Questions = { readonly ask: <T>(question: Question<T>) => Promise<T> };

/** Takes each question's fallback. */
export const NO_TERMINAL: Questions = {
  ask: async ({ text, flag, fallback, parse }) => {
    if (fallback !== undefined) return parse(fallback);
    throw new UsageError(`an answer is missing: ${text}`, { next: `pass ${flag}, or run deploy/setup on a terminal` });
  },
};

export function terminalQuestions(): Questions {
  return process.stdin.isTTY ? { ask: askUntilValid } : NO_TERMINAL;
}

async function askUntilValid<T>({ text, fallback, isSecret = false, parse }: Question<T>): Promise<T> {
  for (;;) {
    const answer = (await readLine(`${text}${fallback ? ` [${fallback}]` : ""}: `, isSecret)).trim() || fallback;
    try {
      if (answer !== undefined) return parse(answer);
    } catch (thrown) {
      if (!(thrown instanceof UsageError)) throw thrown;
      const { message, next } = toCotalError(thrown);
      process.stdout.write(`  ${message}${next === undefined ? "" : `; ${next}`}\n`);
    }
  }
}

async function readLine(prompt: string, isSecret: boolean): Promise<string> {
  const discard = new Writable({ write: (_chunk, _encoding, done) => done() });
  const terminal = createInterface({
    input: process.stdin,
    output: isSecret ? discard : process.stdout,
    terminal: true,
  });
  if (isSecret) process.stdout.write(prompt);
  try {
    return await new Promise<string>((resolve, reject) => {
      terminal.once("close", () => reject(new UsageError("set-up was cancelled", { next: "run deploy/setup again" })));
      terminal.question(prompt, resolve);
    });
  } finally {
    terminal.close();
    if (isSecret) process.stdout.write("\n");
  }
}
