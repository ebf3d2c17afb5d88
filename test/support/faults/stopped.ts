/** Pauses a process and waits until all of its threads have stopped, which can take a moment under load. */
import { readFileSync, readdirSync } from "node:fs";

const WAIT_MS = 10_000;

/** Sends SIGSTOP. Without /proc it does not wait. */
export function stopProcess(pid: number): void {
  process.kill(pid, "SIGSTOP");
  const until = performance.now() + WAIT_MS;
  while (!isStopped(pid)) {
    if (performance.now() > until) throw new Error(`process ${pid} was not stopped within ${WAIT_MS} ms`);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
  }
}

/** Without /proc it cannot check, and returns true. */
export function isStopped(pid: number): boolean {
  if (process.platform !== "linux") return true;
  const tasks = `/proc/${pid}/task`;
  // The state follows the name, which is in brackets and may hold any byte.
  return readdirSync(tasks).every((task) => {
    try {
      return /^.*\) T /s.test(readFileSync(`${tasks}/${task}/stat`, "utf8"));
    } catch {
      return true; // It has already exited.
    }
  });
}
