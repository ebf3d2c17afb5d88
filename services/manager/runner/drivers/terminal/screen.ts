/**
 * Holds a terminal's screen in an emulator. Viewers get each chunk only after the emulator has processed it, so a copy
 * of the screen and the output after it neither overlap nor leave a gap.
 */
import { createRequire } from "node:module";
import type * as Pty from "@lydell/node-pty";
import type * as Serialize from "@xterm/addon-serialize";
import type * as Xterm from "@xterm/headless";
import { badRequest } from "../../../../../shared/core/contract/errors.ts";
import type { Controls } from "../../context.ts";
import type { AttachFrame } from "../../control/protocol.ts";
import type { ReplyStream } from "../../control/socket.ts";
import { CURSOR } from "./questions.ts";

export type Screen = Required<Pick<Controls, "attach" | "resize">> & {
  /** Returns the visible text, with wrapped lines joined and `CURSOR` at the cursor, after all output so far. */
  readonly read: () => Promise<string>;
  /** Whether the program has turned on bracketed paste. */
  readonly acceptsPaste: () => boolean;
};

export const INITIAL_SIZE = { cols: 120, rows: 32 };
const MAX_SIZE = 500;
const SCROLLBACK_LINES = 200;
const MAX_UNPROCESSED_LENGTH = 256 * 1024;

// These packages are loaded only for terminal agents.
const load = createRequire(import.meta.url);

export function emulateScreen(pty: Pty.IPty): Screen {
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
    read: () => new Promise((resolve) => screen.write("", () => resolve(textOf(screen)))),
    acceptsPaste: () => screen.modes.bracketedPasteMode,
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

function textOf({ buffer: { active }, rows }: Xterm.Terminal): string {
  let first = active.baseY;
  while (first > 0 && active.getLine(first)?.isWrapped === true) first -= 1;
  let text = "";
  for (let row = first; row < active.baseY + rows; row += 1) {
    const line = active.getLine(row);
    if (line === undefined) break;
    if (row > first && !line.isWrapped) text += "\n";
    if (row !== active.baseY + active.cursorY) text += line.translateToString(true);
    else
      text += line.translateToString(false, 0, active.cursorX) + CURSOR + line.translateToString(true, active.cursorX);
  }
  return text;
}
