import type { Output } from "./output.ts";

/** Makes Ctrl-C print a note before it ends the process, until the returned function is called. */
export function noteOnCtrlC(out: Output, note: string): () => void {
  const interrupt = (): void => {
    if (process.stdin.isRaw) process.stdin.setRawMode(false);
    out.note("", note);
    // Ending by the signal lets a calling shell stop too.
    if (process.off("SIGINT", interrupt).listenerCount("SIGINT") === 0) process.kill(process.pid, "SIGINT");
  };
  process.on("SIGINT", interrupt);
  return () => void process.off("SIGINT", interrupt);
}
