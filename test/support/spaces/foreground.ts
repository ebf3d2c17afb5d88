/** Runs `cotal up` in the foreground, as in a terminal, and checks what it leaves behind. */
import { expect } from "vitest";
import { type Running, eventually, processesUsing, startCli } from "../programs/cli.ts";
import { createLocalSpace } from "./local-space.ts";

export type ForegroundSpace = Awaited<ReturnType<typeof createForegroundSpace>>;

const CHILDREN = ["launcher", "broker", "provisioner", "auth"] as const;

/** Nothing runs yet. `mode` selects the auth mode. Stopping it also stops processes that the test has paused. */
export async function createForegroundSpace(...mode: string[]) {
  const space = await createLocalSpace();
  const { state, port } = space;
  space.defer(() => CHILDREN.forEach((child) => resume(space.pid(child))));
  const upArgs = (...args: string[]): string[] => ["up", "--state", state, "--port", String(port), ...mode, ...args];
  return {
    ...space,
    upArgs,
    /** Runs `up` in its own process group and waits until it is ready. */
    foreground: async (): Promise<Running> => {
      const running = startCli(upArgs("--json"), { group: true });
      // Three daemons start at once, which takes time on a slow machine.
      await running.waitForOutput('"kind":"ready"', 60_000);
      return running;
    },
    expectNothingLeft: async () => {
      const left = await eventually(
        () => processesUsing(state),
        (found) => found.length === 0,
      );
      expect(left).toEqual([]);
    },
  };
}

/** Ctrl-C in a terminal reaches every process of the foreground group. */
export function ctrlC(running: Running): void {
  process.kill(-(running.process.pid ?? 0), "SIGINT");
}

function resume(pid: number): void {
  if (pid <= 0) return;
  try {
    process.kill(pid, "SIGCONT");
  } catch {
    // The process has already exited.
  }
}
