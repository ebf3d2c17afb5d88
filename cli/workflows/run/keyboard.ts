/**
 * Reads answers from the terminal. Ctrl-C interrupts the process as usual.
 *
 * Invariant: only a key that is pressed after a question has appeared answers it.
 */
import { spawnSync } from "node:child_process";
import { createInterface } from "node:readline";
import { readIfThere } from "../../../shared/core/files.ts";

/** A question appears once no key has been pressed for this long. */
const QUIET_MS = 300;
/** Input that follows Enter within this time was pasted with it. */
const PASTE_MS = 100;
const CTRL_C = "\u0003";
const CTRL_D = "\u0004";

/** Since when no key has been pressed, as far as another reader of the keyboard knows. */
let quietSince: number | undefined;

/** A reader that calls these two saves the next question its wait for a quiet keyboard. */
export function noteListening(): void {
  quietSince ??= performance.now();
}

export function noteKey(): void {
  quietSince = undefined;
}

/** False for a background job, which the system would stop if it used the keyboard. */
export function hasKeyboard(): boolean {
  if (!process.stdin.isTTY || !process.stdout.isTTY) return false;
  const stat = readIfThere("/proc/self/stat")?.split(") ").at(-1)?.split(" ");
  const ps = (): string => spawnSync("ps", ["-o", "pgid=,tpgid=", "-p", `${process.pid}`]).stdout?.toString() ?? "";
  const [group, foreground] = stat === undefined ? ps().trim().split(/\s+/) : [stat[2], stat[5]];
  return group === foreground;
}

function interrupt(): void {
  process.stdin.setRawMode(false);
  process.stdout.write("\n");
  process.kill(process.pid, "SIGINT");
}

/** Resolves with one of `keys`, or with undefined after Ctrl-D or once `signal` aborts. */
export function readKey(question: string, keys: readonly string[], signal: AbortSignal): Promise<string | undefined> {
  const { stdin, stdout } = process;
  if (signal.aborted) return Promise.resolve(undefined);
  return new Promise((resolve) => {
    let isShown = false;
    let lastKeyAt = quietSince ?? performance.now();
    quietSince = undefined;
    // `setImmediate` lets waiting input be read first, if the process was too busy to read it earlier.
    const timer = setInterval(() => setImmediate(showIfQuiet), QUIET_MS / 6);
    const showIfQuiet = (): void => {
      if (isShown || signal.aborted || performance.now() - lastKeyAt < QUIET_MS) return;
      isShown = true;
      stdout.write(question);
    };
    const finish = (key?: string): void => {
      clearInterval(timer);
      signal.removeEventListener("abort", abandon);
      stdin.off("data", onData).setRawMode(false).pause();
      if (isShown) stdout.write(`${key ?? ""}\n`);
      isShown = true;
      resolve(key);
    };
    const abandon = (): void => finish();
    const onData = (data: Buffer): void => {
      // Pasted text and special keys arrive as several characters, which match no key.
      const key = data.toString().toLowerCase();
      lastKeyAt = performance.now();
      if (key.includes(CTRL_C)) interrupt();
      else if (isShown && key === CTRL_D) finish();
      else if (isShown && keys.includes(key)) finish(key);
    };
    signal.addEventListener("abort", abandon);
    stdin.setRawMode(true).on("data", onData).resume();
  });
}

/** Resolves with undefined after Ctrl-D or once `signal` aborts. */
export function readLine(question: string, signal: AbortSignal): Promise<string | undefined> {
  quietSince = undefined;
  const lines = createInterface({ input: process.stdin, output: process.stdout, signal });
  return new Promise((resolve) => {
    let answer: string | undefined;
    lines.once("SIGINT", interrupt).once("close", () => {
      if (answer === undefined) process.stdout.write("\n");
      resolve(answer);
    });
    lines.question(question, (text) => {
      answer = text.trim();
      lines.close();
    });
  });
}

/** Like `readLine`, but pasted text may have several lines. If it ends in the middle of one, Enter completes that. */
export function readText(question: string, signal: AbortSignal): Promise<string | undefined> {
  quietSince = undefined;
  const input = createInterface({ input: process.stdin, output: process.stdout, prompt: question, signal });
  return new Promise((resolve) => {
    const lines: string[] = [];
    let isComplete = false;
    let timer: NodeJS.Timeout | undefined;
    const finishUnlessTyping = (): void => {
      isComplete = input.line === "";
      if (isComplete) input.close();
    };
    input.on("line", (line) => {
      lines.push(line);
      input.setPrompt("");
      clearTimeout(timer);
      // `setImmediate` lets waiting input be read first, if the process was too busy to read it earlier.
      const count = lines.length;
      timer = setTimeout(() => setImmediate(() => count === lines.length && finishUnlessTyping()), PASTE_MS);
    });
    input.once("SIGINT", interrupt).once("close", () => {
      clearTimeout(timer);
      if (!isComplete) process.stdout.write("\n");
      resolve(isComplete ? lines.join("\n").trim() : undefined);
    });
    input.prompt();
  });
}
