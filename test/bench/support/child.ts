/** Parent and child sides of the IPC that runs one job at a time in a benchmark process. */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";

type Answered = { readonly ok: true; readonly result: unknown } | { readonly ok: false; readonly message: string };

/** Far longer than any job, so reaching it means that the child is stuck. */
const LONGEST_MS = 60_000;

/** Runs a job in a child with a timeout. Rejects if the job fails or the child exits. */
export function ask(child: ChildProcess, what: string, told: object, longestMs = LONGEST_MS): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const settle = (end: () => void): void => {
      clearTimeout(timer);
      child.off("exit", ended).off("message", answered);
      end();
    };
    const fail = (why: string): void => settle(() => reject(new Error(why)));
    const ended = (code: number | null): void => fail(`a peer ended with ${code ?? "a signal"} at ${what}`);
    const answered = (answer: Answered): void => {
      if (answer.ok) settle(() => resolve(answer.result));
      else fail(`a peer failed at ${what}: ${answer.message}`);
    };
    const timer = setTimeout(() => fail(`a peer has been silent for ${longestMs} ms at ${what}`), longestMs);
    child.once("exit", ended).once("message", answered);
    child.send(told);
  });
}

/** Runs in the child: replies to each job with the handler's result. Exits with its parent. */
export function answerParent<Told>(obey: (told: Told) => Promise<unknown>): void {
  process.on("message", (told: Told) => {
    const answer = (answered: Answered): void => void process.send?.(answered);
    obey(told).then(
      (result) => answer({ ok: true, result }),
      (thrown: unknown) =>
        answer({ ok: false, message: thrown instanceof Error ? (thrown.stack ?? "") : String(thrown) }),
    );
  });
  process.on("disconnect", () => process.exit(0));
}

/** Stops a child. */
export async function endChild(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const ended = once(child, "exit");
  child.disconnect();
  await ended;
}
