/**
 * The page inside a terminal agent's frame. It connects xterm.js to the agent, and reconnects after any failure.
 * A hidden tab disconnects, because browsers open at most six HTTP/1.1 connections to a server, for all tabs together.
 */
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import "@xterm/xterm/css/xterm.css";
import type { AttachEvent, DetachReason } from "../../../shared/sdk/agents/index.ts";
import { call, post, readLines } from "../data/api.ts";

const RETRY_MS = 2000;
const REASONS: Readonly<Record<DetachReason, string>> = {
  closed: "The connection was closed",
  "process-exit": "The agent's program exited",
  "target-despawn": "The agent was despawned",
  "manager-restart": "The agent's manager stopped",
  expired: "The session expired",
  disconnected: "The connection was lost",
};

const status = document.getElementById("status") as HTMLElement;
const terminal = new Terminal({
  fontSize: 13,
  fontFamily: "ui-monospace, Menlo, Consolas, monospace",
  theme: { background: "#101218" },
});
const fit = new FitAddon();
/** Identifies the current attachment to the console's server. Each reconnect uses a new one. */
let id = crypto.randomUUID();
let unsent = "";
/** One request runs at a time, so that keys and sizes arrive in order. */
let sending = Promise.resolve();
let untilHidden = new AbortController();

const show = (text: string): void => void (status.textContent = text);

function type(data: string): void {
  unsent += data;
  sending = sending.then(async () => {
    const batch = unsent;
    unsent = "";
    if (batch !== "")
      await call("type", { id, data: batch }).catch(({ message }: Error) => show(`Input was lost: ${message}`));
  });
}

function resize(): void {
  fit.fit();
  const { cols, rows } = terminal;
  // A failure can be ignored, because the next connection sends the size again.
  sending = sending.then(() => call("resize", { id, cols, rows }).catch(() => undefined));
}

/** All viewers share one size, so another may have changed it. */
function restoreSize(): void {
  const size = fit.proposeDimensions();
  if (size?.cols !== terminal.cols || size.rows !== terminal.rows) resize();
}

async function apply(event: AttachEvent): Promise<void> {
  if (event.type === "output") await new Promise<void>((resolve) => terminal.write(event.data, resolve));
  else if (event.type === "rejected") show(event.message);
  else if (event.type === "reconnecting" || event.type === "end") show(`${REASONS[event.reason]}. Reconnecting…`);
  else if (event.type === "screen") {
    terminal.reset();
    terminal.resize(event.cols, event.rows);
    show("Connected. Shift+Tab leaves the terminal.");
  }
}

async function follow(signal: AbortSignal): Promise<void> {
  id = crypto.randomUUID();
  const response = await post("terminal", { id, agent: new URLSearchParams(location.search).get("agent") }, { signal });
  let isFirst = true;
  for await (const event of readLines<AttachEvent>(response)) {
    await apply(event);
    if (isFirst) resize();
    isFirst = false;
  }
}

async function stayConnected(signal: AbortSignal): Promise<void> {
  show("Connecting…");
  while (!signal.aborted) {
    await follow(signal).catch(({ message }: Error) => signal.aborted || show(`Disconnected: ${message}`));
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

function connectIfVisible(): void {
  untilHidden.abort();
  untilHidden = new AbortController();
  if (document.hidden) show("Disconnected while this tab is hidden.");
  else void stayConnected(untilHidden.signal);
}

terminal.loadAddon(fit);
terminal.open(document.getElementById("screen") as HTMLElement);
terminal.attachCustomKeyEventHandler(({ key, shiftKey }) => !(key === "Tab" && shiftKey));
terminal.onData(type);
addEventListener("resize", resize);
for (const use of ["keydown", "pointerdown"]) addEventListener(use, restoreSize, { capture: true });
document.addEventListener("visibilitychange", connectIfVisible);
connectIfVisible();
