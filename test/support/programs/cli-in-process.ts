/** Runs short CLI commands inside the test worker, which saves starting a process for each one. */
import { AsyncLocalStorage } from "node:async_hooks";

/** Commands that start no other program and handle no signals. */
const COMMANDS: ReadonlySet<string> = new Set([
  ..."actor call cast channel channels describe dm endpoint endpoints goal submit history join leave limits".split(" "),
  ..."mint pending send trace who whoami agent approvals approve deny handle logs pool ps service task".split(" "),
  ...["answer", "cancel", "check", "list", "schedule", "show", "simulate"].map((name) => `run ${name}`),
]);
/** With these, a command reads standard input or runs until it is interrupted. */
const NEEDS_PROCESS: ReadonlySet<string> = new Set(["-", "-f", "--follow", "--watch"]);

/** The output of the command that is running, of which there may be several at once. */
const output = new AsyncLocalStorage<{ out: string; err: string }>();
let isCapturing = false;

export function canRunInProcess(args: readonly string[]): boolean {
  const isShort = COMMANDS.has(args[0]) || COMMANDS.has(`${args[0]} ${args[1]}`);
  return isShort && !args.some((arg) => NEEDS_PROCESS.has(arg));
}

/** `module` is the `cli/run.ts` of the version to run. */
export async function runInProcess(
  args: readonly string[],
  module = "../../../cli/run.ts",
): Promise<{ code: number; out: string; err: string }> {
  if (!isCapturing) {
    capture(process.stdout, "out");
    capture(process.stderr, "err");
    isCapturing = true;
  }
  const { run } = await import(module);
  const texts = { out: "", err: "" };
  const code = await output.run(texts, () => run(args));
  return { code, ...texts };
}

function capture(stream: NodeJS.WriteStream, name: "out" | "err"): void {
  const write = stream.write.bind(stream);
  stream.write = (...args) => {
    const texts = output.getStore();
    if (texts === undefined) return write(...args);
    texts[name] += String(args[0]);
    // Commands that print messages wait for the callback.
    const callback = args.at(-1);
    if (typeof callback === "function") process.nextTick(callback);
    return true;
  };
}
