/** A program whose children try every ordinary way to outlive it. */
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { readOptional } from "../../../services/manager/runner/files.ts";
import { type ProcessIdentity, identify, signalProcess } from "../../../shared/daemon/process/process-identity.ts";
import { until } from "../../support/until.ts";

const WAYS = [
  '"$@" &',
  'setsid "$@" &',
  '(setsid nohup "$@" &)',
  'env -i "$@" &',
  '(env -i setsid "$@" &)',
  `(trap '' TERM HUP; setsid "$@" &)`,
];

/** `command` starts the children and then runs `program`. `started` returns the children of its latest run. */
export function leavingChildren(dir: string, name: string, program: readonly string[], ways = WAYS) {
  const file = join(dir, `${name}.pids`);
  const start = `set -- sh -c 'echo $$ >>"$0"; exec sleep 300' "$0"\n${ways.join("\n")}`;
  let seen = 0;
  return {
    command: ["sh", "-c", `(${start}\n) </dev/null >/dev/null 2>&1; exec "$@"`, file, ...program],
    started: async (): Promise<ProcessIdentity[]> => {
      const pids = (): number[] => readOptional(file).split("\n").filter(Boolean).map(Number).slice(seen);
      await until("the children have started", () => pids().length === ways.length);
      const children = pids().flatMap((pid) => identify(pid) ?? []);
      seen += ways.length;
      onTestFinished(() => children.forEach((child) => signalProcess(child, "SIGKILL")));
      if (children.length < ways.length) throw new Error("a child has already exited");
      return children;
    },
  };
}
