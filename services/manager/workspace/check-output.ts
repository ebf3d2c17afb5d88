/** Reads what an exit code does not tell from the output of test runners and shells. */
import { stripVTControlCharacters } from "node:util";

/** A shell, `make`, `env`, Python or a package manager could not start a program. */
const MISSING = [
  /^(?:\S*\/)?(?:ba|da|z)?sh: (?:line )?(?:\d+: )?(?:exec: )?(\S+): (?:command )?not found$/,
  /^\S+: (?:line )?\d+: (?:exec: )?(\S+): (?:command )?not found$/,
  /^(?:make(?:\[\d+\])?|\S*env): ['‘]?([^\s'’]+)['’]?: (?:No such file or directory|Command not found)$/,
  /^\S*python[\d.]*: No module named (\S+)$/,
  /^pyenv: (\S+): command not found$/,
  /^error: Failed to spawn: `(\S+)`$/,
  /^error: (?:no such command:|linker) `(\S+)`/,
  /^bwrap: execvp (\S+): /,
  /^(?:npm (?:error|ERR!) )?npx canceled due to missing packages.*\["(\S+?)"/,
];
/** A failing test may print such a line too, but then more follows. */
const LAST_LINES = 8;

const NO_TESTS =
  /^(?:[#ℹ] pass 0|running 0 tests|Ran 0 tests|\s*0 passing|No test(?:s| files) found)\b|\[no test(?: files|s to run)\]|\bno tests ran\b|^[= ]*\d+ skipped in |^\s*Tests:? +\d+ skipped(?:, \d+ total| \(\d+\))$/m;
const SOME_TESTS = /^(?:[#ℹ] pass|Ran) [1-9]|^ok +\t(?!.*no tests to run)|\b[1-9]\d* pass(?:ed|ing)\b|^--- PASS/m;

export const plainText = (output: string): string => stripVTControlCharacters(output).replaceAll("\r\n", "\n");

/** Returns the program that the end of one output stream says is missing. */
export function missingProgram(output: string): string | undefined {
  const lines = plainText(output)
    .split("\n")
    .filter((line) => line.trim() !== "" && line.length < 500);
  return lines.slice(-LAST_LINES).flatMap((line) => MISSING.flatMap((pattern) => pattern.exec(line)?.[1] ?? []))[0];
}

/** Whether a known test runner says that no test passed, and none says otherwise. */
export function ranNoTests(output: string): boolean {
  const text = plainText(output).replaceAll(/^(.{300}).+$/gm, "$1");
  return NO_TESTS.test(text) && !SOME_TESTS.test(text);
}
