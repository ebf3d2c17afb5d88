/**
 * Drives any program in a pseudo-terminal. A prompt is typed in, and the turn ends when the output has stopped.
 *
 * An emulator holds the screen for viewers. They get each chunk only after the emulator has processed it, so a copy of
 * the screen and the output after it neither overlap nor leave a gap.
 */
import { createRequire } from "node:module";
import { join } from "node:path";
import type * as Pty from "@lydell/node-pty";
import type * as Serialize from "@xterm/addon-serialize";
import type * as Xterm from "@xterm/headless";
import { pause } from "../../../../shared/async/wait.ts";
import { badRequest } from "../../../../shared/protocol/base/errors.ts";
import type { Controls, RunnerContext } from "../context.ts";
import type { AttachFrame } from "../control/protocol.ts";
import type { ReplyStream } from "../control/socket.ts";
import { markDescendants } from "../descendants.ts";
import { replaceFile } from "../files.ts";
import { outputRecorder } from "../transcript.ts";
import { type Exit, superviseProgram } from "./child.ts";
import type { Driver } from "./driver.ts";

export type TerminalDriver = Driver &
  Required<Pick<Controls, "attach" | "resize">> & { readonly write: (data: string) => void };

const INITIAL_SIZE = { cols: 120, rows: 32 };
const MAX_SIZE = 500;
const SCROLLBACK_LINES = 200;
const MAX_UNPROCESSED_LENGTH = 256 * 1024;
/** In line mode, macOS discards input beyond 1024 bytes. */
const MAX_TYPED_BYTES = 1000;
/** Some programs treat an Enter that arrives with the text as part of a paste. */
const ENTER_DELAY_MS = 50;

// These packages are loaded only for terminal agents, and node-pty has a native addon that cannot be bundled.
const load = createRequire(import.meta.url);

export function openTerminal(context: RunnerContext): TerminalDriver {
  const { command, launch, timings } = context;
  const env = { ...command.env, ...markDescendants() };
  const options = { ...INITIAL_SIZE, ...launch.user, name: "xterm-256color", cwd: launch.cwd, env };
  const pty = (load("@lydell/node-pty") as typeof Pty).spawn(command.file, [...command.args], options);
  const record = outputRecorder(context.transcript);
  const exited = new Promise<Exit>((resolve) => {
    pty.onExit(({ exitCode, signal = 0 }) => resolve(signal === 0 ? exitCode : `signal ${signal}`));
  });
  superviseProgram(
    context,
    pty.pid,
    exited.finally(() => record("\n")),
  );

  let activeAt = performance.now();
  let turn = new AbortController();
  pty.onData((data) => {
    activeAt = performance.now();
    record(data);
  });
  const write = (data: string): void => {
    activeAt = performance.now();
    pty.write(data);
  };
  const waitForQuiet = async (deadline: number): Promise<void> => {
    const remaining = (): number => Math.min(deadline, activeAt + timings.quietMs) - performance.now();
    while (!turn.signal.aborted && remaining() > 0) await pause(remaining(), turn.signal);
  };
  return {
    ...emulateScreen(pty),
    write,
    prompt: async (text) => {
      turn = new AbortController();
      // Let the program finish starting, or a person finish typing.
      await waitForQuiet(performance.now() + 5 * timings.quietMs);
      if (!turn.signal.aborted) {
        write(typedForm(context, text));
        await pause(ENTER_DELAY_MS, undefined);
        write("\r");
        await waitForQuiet(Infinity);
      }
      return { ended: "normally", text: "" };
    },
    cancel: () => {
      write("\x03");
      turn.abort();
    },
  };
}

/**
 * Returns the prompt as one line to type, or a line that names a file with the prompt if it is too long. Other actors'
 * text is inside JSON strings, where the escapes keep a shell from expanding it.
 */
function typedForm({ dir, launch }: RunnerContext, text: string): string {
  const line = text.replace(/\n+/g, " ").replace(/[$`!]/g, (match) => `\\u00${match.charCodeAt(0).toString(16)}`);
  if (Buffer.byteLength(line) <= MAX_TYPED_BYTES) return line;
  return `Cotal has messages for you in ${JSON.stringify(replaceFile(join(dir, "prompt.txt"), text, launch.user))}`;
}

function emulateScreen(pty: Pty.IPty): Pick<TerminalDriver, "attach" | "resize"> {
  const { Terminal } = load("@xterm/headless") as typeof Xterm;
  const screen = new Terminal({
    ...INITIAL_SIZE,
    scrollback: SCROLLBACK_LINES,
    allowProposedApi: true,
    logLevel: "off",
  });
  const serializer = new (load("@xterm/addon-serialize") as typeof Serialize).SerializeAddon();
  screen.loadAddon(serializer);
  /** Viewers that are up to date. One that falls behind is removed until it can take a new copy of the screen. */
  const viewers = new Set<ReplyStream<AttachFrame>>();
  const redraw = (viewer: ReplyStream<AttachFrame>): void => {
    viewers.add(viewer);
    viewer.send({ kind: "screen", data: serializer.serialize(), cols: screen.cols, rows: screen.rows });
  };
  let unprocessed = 0;
  pty.onData((data) => {
    if ((unprocessed += data.length) > MAX_UNPROCESSED_LENGTH) pty.pause();
    screen.write(data, () => {
      if ((unprocessed -= data.length) === 0) pty.resume();
      for (const viewer of viewers) {
        if (viewer.isBehind()) viewers.delete(viewer);
        else viewer.send({ kind: "output", data });
      }
    });
  });
  // Programs wait for answers to queries such as the cursor position. The emulator answers only if no viewer's
  // terminal is there to do so.
  screen.onData((answer) => {
    if (viewers.size === 0) pty.write(answer);
  });
  return {
    attach: (viewer) => {
      redraw(viewer);
      viewer.onDrain(() => {
        if (!viewers.has(viewer)) redraw(viewer);
      });
      viewer.signal.addEventListener("abort", () => viewers.delete(viewer), { once: true });
    },
    resize: ({ cols, rows }) => {
      if (![cols, rows].every((size) => Number.isInteger(size) && size >= 2 && size <= MAX_SIZE)) {
        throw badRequest(`a terminal must have 2 to ${MAX_SIZE} columns and rows`);
      }
      pty.resize(cols, rows);
      screen.resize(cols, rows);
      for (const viewer of viewers) redraw(viewer);
    },
  };
}
