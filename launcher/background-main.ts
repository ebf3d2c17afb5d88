/** Entry point of the detached launcher that `startInBackground` spawns. */
import { toCotalError } from "../shared/core/contract/errors.ts";
import type { BackgroundOptions, LauncherMessage } from "./stack/background.ts";
import { openLogFile } from "./processes/log-file.ts";
import { runStack } from "./stack/run.ts";
import { launcherPaths } from "../shared/local/state-folder.ts";

async function main(options: BackgroundOptions): Promise<void> {
  const log = openLogFile(launcherPaths(options.state).log("launcher"));
  const write = (entry: object): void =>
    log.write(Buffer.from(`${JSON.stringify({ time: new Date().toISOString(), ...entry })}\n`));
  const notifyParent = (message: LauncherMessage): void => {
    if (process.connected) process.send?.(message, undefined, {}, () => undefined);
  };
  // The parent sends one message to confirm that it saw `ready`. If it disconnects before that, stop the space.
  const orphaned = new AbortController();
  let parentConfirmed = false;
  process.once("message", () => {
    parentConfirmed = true;
  });
  process.once("disconnect", () => {
    if (!parentConfirmed) orphaned.abort();
  });
  try {
    await runStack({
      ...options,
      until: orphaned.signal,
      report: (event) => {
        write(event);
        notifyParent({ kind: "event", event });
      },
      ready: (facts) => {
        write({ kind: "ready", ...facts });
        notifyParent({ kind: "ready", facts });
      },
    });
    write({ kind: "stopped" });
  } catch (thrown) {
    const { code, message, next } = toCotalError(thrown);
    write({ kind: "error", code, message, next });
    notifyParent({ kind: "failed", code, message, next });
    process.exitCode = 1;
  } finally {
    log.close();
    if (process.connected) process.disconnect?.();
  }
}

void main(JSON.parse(process.argv[2] ?? "{}") as BackgroundOptions);
