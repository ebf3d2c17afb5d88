/** Runs a program in a real pseudo-terminal. */
import { stripVTControlCharacters } from "node:util";
import { type IPtyForkOptions, spawn } from "@lydell/node-pty";
import xterm from "@xterm/headless";
import { printed } from "../harness/printed.ts";
import { until } from "../until.ts";

/** One wait for a question can span a whole task, which takes over a minute on a busy machine. */
export const TERMINAL_WAIT_LIMIT_MS = 180_000;

export type Terminal = ReturnType<typeof startTerminal>;

export function startTerminal(
  [file = "", ...args]: readonly string[],
  options: IPtyForkOptions,
  timeoutMs = TERMINAL_WAIT_LIMIT_MS,
) {
  const pty = spawn(file, args, { name: "xterm-256color", cols: 120, ...options });
  let raw = "";
  let position = 0;
  let exit: { exitCode: number; signal?: number } | undefined;
  pty.onData((data) => {
    raw += data;
    printed("cli", data);
  });
  pty.onExit((result) => (exit = result));
  const screen = (): string => stripVTControlCharacters(raw).replaceAll("\r", "");
  /** Waits for text after what the last call found, and returns the output up to its end. */
  const next = async (text: string): Promise<string> => {
    await until(`the terminal shows ${text}`, () => screen().includes(text, position) || screen(), timeoutMs);
    const from = position;
    position = screen().indexOf(text, position) + text.length;
    return screen().slice(from, position);
  };
  return {
    screen,
    /** The output with its colour codes. */
    raw: () => raw,
    /** The rows that a person sees, including those that have scrolled away. Unlike `screen`, it lacks erased text. */
    rows: () => render(raw, pty.cols, pty.rows),
    next,
    type: (keys: string) => pty.write(keys),
    /** Waits for the next question of a run, presses the key, and returns what was shown. */
    answer: async (key: string): Promise<string> => {
      const shown = await next("[l] later: ");
      pty.write(key);
      return shown;
    },
    /** As in a shell, a signal gives 128 plus its number. */
    exitCode: async (): Promise<number | undefined> => {
      await until("the program exits", () => exit !== undefined || screen(), timeoutMs);
      return exit?.signal ? 128 + exit.signal : exit?.exitCode;
    },
    kill: () => {
      if (exit === undefined) pty.kill("SIGKILL");
    },
  };
}

async function render(output: string, cols: number, rows: number): Promise<string[]> {
  const emulator = new xterm.Terminal({ cols, rows, scrollback: 10_000, allowProposedApi: true });
  await new Promise<void>((resolve) => emulator.write(output, resolve));
  const { active } = emulator.buffer;
  const lines = Array.from({ length: active.length }, (_, row) => active.getLine(row).translateToString(true));
  emulator.dispose();
  return lines.join("\n").trimEnd().split("\n");
}

/** Answers the question that a project's first task asks if its tests fail: keep their command, and write no file. */
export async function keepFailingTests(terminal: Terminal): Promise<void> {
  await terminal.next("Test with: ");
  terminal.type("k");
  await terminal.next("[Enter] no: ");
  terminal.type("\r");
}
