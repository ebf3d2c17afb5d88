/** Types a task into a real shell, accepts its change, and turns the terminal's output into frames. */
import { setTimeout as sleep } from "node:timers/promises";
import xterm from "@xterm/headless";
import { startTerminal } from "../../test/support/programs/terminal.ts";
import { COLUMNS, type Frame, ROWS, readRows } from "./screen.ts";

type Place = { readonly home: string; readonly cwd: string; readonly env: Readonly<Record<string, string>> };
/** Everything that the terminal has received so far, and how long to show the result. */
type Sample = { readonly output: string; readonly durationMs: number };

const SAMPLE_MS = 100;
const CHARACTERS_PER_SAMPLE = 4;
const MAX_WAIT_MS = 700;
const READING_MS = 7000;
const TIMEOUT_MS = 180_000;
const PROMPT = "$ ";

export async function recordTask(command: string, { home, cwd, env }: Place): Promise<Frame[]> {
  const options = { cwd, env: { ...env, PS1: PROMPT }, cols: COLUMNS, rows: ROWS };
  const terminal = startTerminal(["bash", "--norc"], options, TIMEOUT_MS);
  const samples: Sample[] = [];
  const sample = (durationMs: number): void => void samples.push({ output: terminal.raw(), durationMs });
  const timer = setInterval(() => sample(SAMPLE_MS), SAMPLE_MS);
  try {
    await terminal.next(PROMPT);
    for (let start = 0; start < command.length; start += CHARACTERS_PER_SAMPLE) {
      terminal.type(command.slice(start, start + CHARACTERS_PER_SAMPLE));
      await sleep(SAMPLE_MS);
    }
    terminal.type("\r");
    await terminal.next("[l] later: ");
    sample(READING_MS);
    terminal.type("y");
    await terminal.next("Landed ");
    await terminal.next(PROMPT);
    sample(READING_MS);
  } finally {
    clearInterval(timer);
    terminal.kill();
  }
  return toFrames(samples, home);
}

/** Merges equal screens, which shortens the waits. Shows the temporary home directory as `~`. */
async function toFrames(samples: readonly Sample[], home: string): Promise<Frame[]> {
  const emulator = new xterm.Terminal({ cols: COLUMNS, rows: ROWS, allowProposedApi: true });
  const frames: Frame[] = [];
  for (const { output, durationMs } of samples) {
    emulator.reset();
    await new Promise<void>((resolve) => emulator.write(output.replaceAll(home, "~"), resolve));
    const rows = readRows(emulator);
    const last = frames.at(-1);
    if (last === undefined || JSON.stringify(last.rows) !== JSON.stringify(rows)) frames.push({ rows, durationMs });
    else last.durationMs = Math.max(last.durationMs, durationMs, Math.min(last.durationMs + durationMs, MAX_WAIT_MS));
  }
  emulator.dispose();
  return frames;
}
