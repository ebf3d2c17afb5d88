/** Connects standard input and output to an attached agent. */
import { spawnSync } from "node:child_process";
import { clearScreenDown, createInterface, cursorTo, moveCursor } from "node:readline";
import { setImmediate as yieldToInput } from "node:timers/promises";
import type { AttachEvent, Attachment, DetachReason } from "../../shared/agents/client/attachment.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { keepStart } from "../../shared/core/contract/shorten.ts";
import type { Output } from "../core/output/output.ts";
import { oneLine } from "../core/output/text.ts";
import { logLine } from "./log-line.ts";

export type Display = { readonly show: (event: AttachEvent) => Promise<unknown>; readonly close: () => void };

export const REASONS: Readonly<Record<DetachReason, string>> = {
  closed: "the agent keeps running",
  "process-exit": "the agent's program exited",
  "target-despawn": "the agent was despawned",
  "manager-restart": "the agent's manager stopped",
  expired: "the session expired",
  disconnected: "the connection was lost",
};

const { stdin, stdout } = process;
/** Ctrl-], also in the kitty and xterm key encodings that an agent may have switched on. */
const DETACH_KEYS = ["\x1d", "\x1b[93;5u", "\x1b[27;5;93~"];
const CTRL_C = "\x03";
/**
 * Undoes what an agent may have set: the alternate screen, mouse and focus reports, bracketed paste, key encodings,
 * scroll margins, colours and a hidden cursor.
 */
const RESET_MODES =
  "\x1b[?1049l\x1b[?1;1000;1002;1003;1004;1006;2004;2026l\x1b>\x1b[<u\x1b[>4m\x1b[r\x1b[0m\x1b[?7;25h";
const CLEAR_SCREEN = "\x1b[H\x1b[2J";
/** Moves the cursor to row 999, which the terminal limits to its last row. */
const LAST_ROW = "\x1b[999H";

function noticeOf(event: AttachEvent): string | undefined {
  if (event.type === "reconnecting") return `Reconnecting, because ${REASONS[event.reason]}.`;
  if (event.type === "reconnected") return "Reconnected.";
  if (event.type === "dropped") return `Skipped ${event.count} ${event.unit} of output.`;
  return event.type === "rejected" ? `Not sent: ${oneLine(event.message)}` : undefined;
}

function trySend(send: () => void, show: Display["show"]): void {
  try {
    send();
  } catch (thrown) {
    void show({ type: "rejected", message: toCotalError(thrown).message });
  }
}

/** For a terminal agent: passes its screen output and the user's keystrokes through unchanged. */
export function screenDisplay(attachment: Attachment, out: Output, readOnly: boolean): Display {
  const isScreen = stdout.isTTY && !out.json;
  const show: Display["show"] = async (event) => {
    const { type: kind, ...fields } = event;
    const notice = noticeOf(event);
    if (out.json) await out.write({ kind, ...fields }, "");
    else if (event.type === "output") await new Promise((resolve) => stdout.write(event.data, resolve));
    else if (notice !== undefined && isScreen)
      // Save the cursor, write the notice on the last row in reverse video, and restore the cursor.
      stdout.write(`\x1b7${LAST_ROW}\x1b[0;7m\x1b[2K${keepStart(notice, stdout.columns - 1)}\x1b8`);
    else if (notice !== undefined) out.note(notice);
    // A `screen` event announces a full redraw.
    else if (isScreen) stdout.write(RESET_MODES + CLEAR_SCREEN);
    // Writes to a terminal block, so a backlog of them would otherwise delay the detach key.
    await yieldToInput();
  };
  const onInput = (data: string): void => {
    const keys = readOnly ? [...DETACH_KEYS, CTRL_C] : DETACH_KEYS;
    const detachKey = keys.find((key) => data.includes(key));
    const typed = detachKey === undefined ? data : data.slice(0, data.indexOf(detachKey));
    if (!readOnly && typed !== "") trySend(() => attachment.write(typed), show);
    if (detachKey !== undefined) void attachment.close();
  };
  const resize = (): void => {
    if (isScreen && !readOnly && stdout.columns > 0) attachment.resize(stdout.columns, stdout.rows);
  };
  if (stdin.isTTY) stdin.setRawMode(true);
  if (stdin.isTTY && isScreen) keepLineFeeds();
  stdin.setEncoding("utf8").on("data", onInput);
  stdout.on("resize", resize);
  resize();
  return {
    show,
    close: () => {
      stdout.off("resize", resize);
      stdin.off("data", onInput).pause();
      if (isScreen) stdout.write(`${RESET_MODES}${LAST_ROW}\r\n`);
      if (stdin.isTTY) stdin.setRawMode(false);
    },
  };
}

/**
 * Node's raw mode still turns LF into CR LF, which would move the cursor of a full-screen program. Leaving raw mode
 * restores this setting too.
 */
function keepLineFeeds(): void {
  spawnSync("stty", ["-onlcr"], { stdio: ["inherit", "ignore", "ignore"] });
}

/** Prints the transcript, even after piped input has ended. Sends each line of input to the agent as a prompt. */
export function transcriptDisplay(attachment: Attachment, out: Output, readOnly: boolean): Display {
  const terminal = stdin.isTTY && stdout.isTTY && !out.json;
  const lines = createInterface({
    input: stdin,
    output: stdout,
    terminal,
    prompt: readOnly ? "" : "> ",
    crlfDelay: Infinity,
  });
  let hasPrompt = terminal;
  const erasePrompt = (): number => {
    const { rows } = lines.getCursorPos();
    moveCursor(stdout, 0, -rows);
    cursorTo(stdout, 0);
    clearScreenDown(stdout);
    return rows;
  };
  const show: Display["show"] = (event) => {
    const { type: kind, ...fields } = event;
    const rows = hasPrompt ? erasePrompt() : 0;
    const written =
      event.type === "entry"
        ? out.write(...logLine(event.entry))
        : out.write({ kind, ...fields }, out.style("yellow", noticeOf(event) ?? ""));
    if (hasPrompt) {
      // Readline moves up by the height of the wrapped input before it redraws.
      stdout.write("\n".repeat(rows));
      lines.prompt(true);
    }
    return written;
  };
  lines.on("line", (text) => {
    if (!readOnly && text.trim() !== "") trySend(() => attachment.prompt(text), show);
    if (hasPrompt) lines.prompt();
  });
  lines.on("close", () => {
    if (hasPrompt) erasePrompt();
    hasPrompt = false;
    if (stdin.isTTY) void attachment.close();
  });
  stdin.on("data", (data) => {
    if (DETACH_KEYS.some((key) => data.includes(key))) void attachment.close();
  });
  if (hasPrompt) lines.prompt();
  return { show, close: () => lines.close() };
}
