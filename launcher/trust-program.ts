/**
 * Runs the trust program, the only process that reads operator keys.
 *
 * It replies with one line of JSON. Neither its arguments nor its reply contain secrets.
 */
import { spawn } from "node:child_process";
import { z } from "zod";
import { CotalError, ErrorCode, isErrorCode } from "../shared/core/contract/errors.ts";
import { parseJson } from "../shared/core/contract/json.ts";
import { childEnv } from "./child-env.ts";
import { programPath } from "./program-path.ts";
import { watchStart } from "./start-limit.ts";

const PROGRAM = programPath("services/trust/main");
const IDLE_MS = 30_000;
const MAX_OUTPUT = 1024 * 1024;

const ErrorReply = z.looseObject({
  kind: z.literal("error"),
  code: z.string(),
  message: z.string(),
  next: z.string().optional(),
});

export const TrustCommand = {
  Init: "init",
  Space: "space",
  Renew: "renew",
  Revoke: "revoke",
  Servers: "servers",
  Backup: "backup",
  Restore: "restore",
  Restored: "restored",
  Rotate: "rotate",
  FinishRotation: "finish-rotation",
  RotateBroker: "rotate-broker",
  FinishBroker: "finish-broker",
} as const;
export type TrustCommand = (typeof TrustCommand)[keyof typeof TrustCommand];

/** Passes `options` as `--name value`, or `--name` for `true`. Returns the reply, or throws the reported error. */
export async function runTrust(
  command: TrustCommand,
  options: Readonly<Record<string, string | true>>,
  signal?: AbortSignal,
  onSlow?: (why: string) => void,
): Promise<unknown> {
  const args = Object.entries(options).flatMap(([name, value]) =>
    value === true ? [`--${name}`] : [`--${name}`, value],
  );
  const { output, stderr, code } = await run([PROGRAM, command, ...args], signal, onSlow);
  const reply = parseJson(output.trim().split("\n").at(-1) ?? "");
  const failure = ErrorReply.safeParse(reply);
  if (failure.success) {
    const { code: name, message, next } = failure.data;
    throw new CotalError(isErrorCode(name) ? name : ErrorCode.Internal, message, next === undefined ? {} : { next });
  }
  if (code !== 0 || reply === undefined) {
    throw new CotalError(
      ErrorCode.Internal,
      `the trust program exited with ${code ?? "a signal"} and no result: ${stderr}`,
      {
        next: "run the command again; if it keeps failing, report a bug",
      },
    );
  }
  return reply;
}

type ProcessResult = { readonly output: string; readonly stderr: string; readonly code: number | null };

function run(args: readonly string[], signal?: AbortSignal, onSlow?: (why: string) => void): Promise<ProcessResult> {
  const child = spawn(process.execPath, args, {
    stdio: ["ignore", "pipe", "pipe"],
    env: childEnv(),
    killSignal: "SIGKILL",
    // Ctrl-C must reach only the launcher, which stops its own children.
    detached: true,
    ...(signal === undefined ? {} : { signal }),
  });
  let output = "";
  let stderr = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    output = (output + text).slice(-MAX_OUTPUT);
  });
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    stderr = (stderr + text).slice(-500);
  });
  const result = new Promise<ProcessResult>((resolve, reject) => {
    child.once("error", (cause) =>
      reject(
        signal?.aborted === true
          ? new CotalError(ErrorCode.Cancelled, "start-up was cancelled")
          : new CotalError(ErrorCode.Internal, "cannot start the trust program", { cause }),
      ),
    );
    child.once("close", (code) => resolve({ output, stderr: stderr.trim(), code }));
  });
  void watchStart(result, { pid: child.pid ?? 0, idleMs: IDLE_MS, onSlow }).then(
    (seconds) => seconds !== undefined && child.kill("SIGKILL"),
  );
  return result;
}
