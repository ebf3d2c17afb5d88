/** Turns a prompt into the line that is typed into a terminal. */
import { readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import type { OsUser } from "../../control/protocol.ts";
import { replaceFile } from "../../files.ts";
import { withoutMentions } from "../../prompts/prompts.ts";

/** In line mode, macOS discards input beyond 1024 bytes. */
const MAX_TYPED_BYTES = 1000;
/** Nothing shows when a program has read a file, so the newest are kept within these limits. */
export const MAX_PROMPT_FILES = 256;
const MAX_PROMPT_BYTES = 32 * 1024 * 1024;

/**
 * Returns the prompt as one line, or a line that names a new file in `dir` with the prompt if it is too long. Other
 * actors' text is inside JSON strings, where escapes keep an agent or a shell from expanding it.
 */
export function typedForm(dir: string, prompt: string, reader: OsUser | undefined): string {
  const line = withoutMentions(prompt, "$`!").replace(/\n+/g, " ");
  if (Buffer.byteLength(line) <= MAX_TYPED_BYTES) return line;
  return `Cotal has messages for you in ${JSON.stringify(savePrompt(dir, withoutMentions(prompt), reader))}`;
}

function savePrompt(dir: string, text: string, reader: OsUser | undefined): string {
  const pathOf = (number: number): string => join(dir, `prompt-${number}.txt`);
  const newestFirst = readdirSync(dir)
    .flatMap((name) => /^prompt-(\d+)\.txt$/.exec(name)?.slice(1).map(Number) ?? [])
    .toSorted((a, b) => b - a);
  // Written before any is removed, so that a number is not used again after a crash.
  const path = replaceFile(pathOf((newestFirst[0] ?? 0) + 1), text, reader);
  let bytes = Buffer.byteLength(text);
  for (const [index, older] of newestFirst.map(pathOf).entries()) {
    bytes += statSync(older, { throwIfNoEntry: false })?.size ?? 0;
    if (index + 1 >= MAX_PROMPT_FILES || bytes > MAX_PROMPT_BYTES) rmSync(older, { force: true });
  }
  return path;
}
