/**
 * The part of a terminal that is redrawn while a task runs, and the keys that are read meanwhile.
 *
 * Invariants
 * 1. Whatever is printed through `out` first erases the redrawn lines and releases the keyboard. So any question can use
 *    the terminal after printing its text, until the next `draw`.
 * 2. A background job, and output that is not a terminal, get no escape sequences and read no keys.
 */
import { pause } from "../../../shared/core/async/wait.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { hasKeyboard, noteKey, noteListening } from "../../../cli/workflows/run/keyboard.ts";

const [WRAP_OFF, WRAP_ON] = ["\u001b[?7l", "\u001b[?7h"];
const eraseLinesAbove = (count: number): string => (count === 0 ? "" : `\u001b[${count}F\u001b[J`);
const [CTRL_C, CTRL_Z] = ["\u0003", "\u001a"];

export class Screen {
  readonly out: Output;
  readonly #isDrawable: boolean;
  #isLive: boolean;
  #shown: readonly string[] = [];
  #isListening = false;
  #key: string | undefined;
  #pressed = new AbortController();

  constructor(out: Output) {
    this.#isDrawable = !out.json && process.env["TERM"] !== "dumb";
    this.#isLive = this.#isDrawable && hasKeyboard();
    const afterRelease =
      <Args extends readonly unknown[]>(print: (...args: Args) => void) =>
      (...args: Args): void => {
        if (args.length > 0) this.release();
        print(...args);
      };
    const { item, lines, note, notice, error } = out;
    this.out = {
      ...out,
      item: afterRelease(item),
      lines: afterRelease(lines),
      note: afterRelease(note),
      notice: afterRelease(notice),
      error: afterRelease(error),
    };
    // This runs before the listener that says how to resume.
    process.prependOnceListener("SIGINT", this.release).on("SIGCONT", this.#checkForeground);
  }

  /** Whether `draw` shows anything. */
  get isLive(): boolean {
    return this.#isLive;
  }

  get columns(): number {
    return process.stdout.columns || 80;
  }

  /** How many lines `draw` can show. */
  get rows(): number {
    return (process.stdout.rows || 24) - 1;
  }

  /** Replaces the redrawn lines, and listens for keys. The lines must already be escaped. */
  draw(all: readonly string[]): void {
    if (!this.#isLive) return;
    if (!this.#isListening) process.stdin.setRawMode(true).on("data", this.#onData).resume();
    this.#isListening = true;
    noteListening();
    // Lines that have scrolled out of the window could not be erased.
    const lines = all.slice(-this.rows);
    const text = lines.map((line) => `${line}\n`).join("");
    if (lines.join("\n") !== this.#shown.join("\n"))
      process.stdout.write(eraseLinesAbove(this.#shown.length) + WRAP_OFF + text + WRAP_ON);
    this.#shown = lines;
  }

  /** Returns the key that has been pressed since the last call, or else waits up to `ms` for one. */
  async nextKey(ms: number): Promise<string | undefined> {
    await pause(ms, this.#pressed.signal);
    const key = this.#key;
    this.#key = undefined;
    this.#pressed = new AbortController();
    return key;
  }

  readonly release = (): void => {
    if (this.#shown.length > 0) process.stdout.write(eraseLinesAbove(this.#shown.length));
    this.#shown = [];
    if (this.#isListening) process.stdin.off("data", this.#onData).setRawMode(false).pause();
    this.#isListening = false;
  };

  close(): void {
    this.release();
    process.off("SIGINT", this.release).off("SIGCONT", this.#checkForeground);
  }

  readonly #checkForeground = (): void => {
    this.#isLive = this.#isDrawable && hasKeyboard();
  };

  /** In raw mode, the terminal sends no signals for Ctrl-C and Ctrl-Z. */
  readonly #onData = (data: Buffer): void => {
    noteKey();
    const text = data.toString();
    if (text.includes(CTRL_C) || text === CTRL_Z) {
      this.release();
      if (text === CTRL_Z) process.kill(0, "SIGTSTP");
      else process.kill(process.pid, "SIGINT");
      // After Ctrl-Z, the process may have been continued in the background.
      this.#isLive = text === CTRL_Z && hasKeyboard();
      return;
    }
    // Pasted text and special keys arrive as several characters, which match no key.
    this.#key ??= text.toLowerCase();
    this.#pressed.abort();
  };
}
