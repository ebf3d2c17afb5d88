/** The page inside a terminal agent's frame. It connects xterm.js to the agent, and reconnects after any failure. */
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import "@xterm/xterm/css/xterm.css";
import type { AttachEvent } from "../../../shared/sdk/agents/index.ts";
import { call, post, readLines } from "../data/api.ts";

const RETRY_MS = 2000;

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
let sending = Promise.resolve();

const show = (text: string): void => void (status.textContent = text);

/** One request runs at a time, so that keys arrive in order. */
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
  // A failure can be ignored, because the next connection sends the size again.
  call("resize", { id, cols: terminal.cols, rows: terminal.rows }).catch(() => undefined);
}

async function apply(event: AttachEvent): Promise<void> {
  if (event.type === "output") await new Promise<void>((resolve) => terminal.write(event.data, resolve));
  else if (event.type === "rejected") show(event.message);
  else if (event.type === "reconnecting" || event.type === "end") show(`Disconnected (${event.reason}). Reconnecting…`);
  else if (event.type === "screen") {
    terminal.reset();
    terminal.resize(event.cols, event.rows);
    show("Connected. Shift+Tab leaves the terminal.");
  }
}

async function follow(): Promise<void> {
  id = crypto.randomUUID();
  const response = await post("terminal", { id, agent: new URLSearchParams(location.search).get("agent") });
  let isFirst = true;
  for await (const event of readLines<AttachEvent>(response)) {
    await apply(event);
    if (isFirst) resize();
    isFirst = false;
  }
}

terminal.loadAddon(fit);
terminal.open(document.getElementById("screen") as HTMLElement);
terminal.attachCustomKeyEventHandler(({ key, shiftKey }) => !(key === "Tab" && shiftKey));
terminal.onData(type);
addEventListener("resize", resize);
for (;;) {
  await follow().catch(({ message }: Error) => show(`Disconnected: ${message}`));
  await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
}
