/** Runs the other programs that a step needs. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { CONTAINER_USER, type Owner } from "./checkout.ts";

type RunOptions = { readonly input?: string; readonly user?: Owner };

/** Returns what the program printed. If it fails, prints that and throws. `action` completes "cannot …". */
export async function runProgram(
  action: string,
  [program = "", ...args]: readonly string[],
  { input = "", user }: RunOptions = {},
): Promise<string> {
  const child = spawn(program, args, { ...(user && { uid: user.uid, gid: user.gid }) });
  // A program that fails may not read its input.
  child.stdin.on("error", () => undefined).end(input);
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, "close")]);
  if (child.exitCode === 0) return stdout + stderr;
  process.stderr.write(stdout + stderr);
  throw new CotalError(ErrorCode.FailedPrecondition, `cannot ${action}`, {
    next: "fix the error above, and try again",
  });
}

/** Gives up root for good, so that what this process writes in the volumes belongs to the services that use them. */
export function becomeContainerUser(): void {
  process.setgid?.(CONTAINER_USER.gid);
  process.setuid?.(CONTAINER_USER.uid);
}
