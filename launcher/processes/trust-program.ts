/**
 * Runs the trust program, the only process that reads operator keys.
 *
 * It replies to each command with one line of JSON. Neither its arguments nor its reply contain secrets.
 */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { z } from "zod";
import { CotalError, ErrorCode, isErrorCode } from "../../shared/core/contract/errors.ts";
import { nodeProgram } from "../../shared/core/node-program.ts";
import { isObject, parseJson } from "../../shared/core/contract/json.ts";
import { keepEnd } from "../../shared/core/contract/shorten.ts";
import { childEnv } from "./child-env.ts";
import { programPath } from "../program-path.ts";
import { watchStart } from "./start-limit.ts";

const PROGRAM = programPath("services/trust/main");
/** After changing an account, the program waits up to 31 seconds for open pulls to expire. */
const IDLE_MS = 60_000;

const ErrorReply = z.looseObject({
  kind: z.literal("error"),
  code: z.string(),
  message: z.string(),
  next: z.string().optional(),
});

export const TrustCommand = {
  Init: "init",
  Space: "space",
  Work: "work",
  Clients: "clients",
  Holder: "holder",
  Remove: "remove",
  Renew: "renew",
  Revoke: "revoke",
  Servers: "servers",
  Members: "members",
  RemoveMember: "remove-member",
  RecreateStreams: "recreate-streams",
  Backup: "backup",
  Restore: "restore",
  Restored: "restored",
  Rotate: "rotate",
  FinishRotation: "finish-rotation",
  RotateBroker: "rotate-broker",
  FinishBroker: "finish-broker",
} as const;
export type TrustCommand = (typeof TrustCommand)[keyof typeof TrustCommand];

/** Passed as `--name value`, or `--name` for `true`. */
type TrustOptions = Readonly<Record<string, string | true>>;

export type TrustProgram = {
  /** Returns the reply, or throws the reported error, after which the program exits. Calls must not overlap. */
  readonly run: (command: TrustCommand, options: TrustOptions) => Promise<unknown>;
  /** Resolves when the program has exited. */
  readonly close: () => Promise<void>;
};

/** Runs one command in a process of its own. */
export async function runTrust(
  command: TrustCommand,
  options: TrustOptions,
  signal?: AbortSignal,
  onSlow?: (why: string) => void,
): Promise<unknown> {
  const { run, close } = startTrust(signal, onSlow);
  try {
    return await run(command, options);
  } finally {
    await close();
  }
}

export function startTrust(signal?: AbortSignal, onSlow?: (why: string) => void): TrustProgram {
  const child = spawn(nodeProgram(), [PROGRAM, "-"], {
    env: childEnv(),
    killSignal: "SIGKILL",
    // Ctrl-C must reach only the launcher, which stops its own children.
    detached: true,
    ...(signal === undefined ? {} : { signal }),
  });
  let stderr = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    stderr = keepEnd(stderr + text, 500);
  });
  // If writing fails, the program has exited, which is reported below.
  child.stdin.on("error", () => undefined);
  /** The error for a command that has no reply by then. */
  const exited = new Promise<CotalError>((resolve) => {
    child.once("error", (cause) =>
      resolve(
        signal?.aborted === true
          ? new CotalError(ErrorCode.Cancelled, "start-up was cancelled")
          : new CotalError(ErrorCode.Internal, "cannot start the trust program", { cause }),
      ),
    );
    child.once("close", (code) => {
      const message = `the trust program exited with ${code ?? "a signal"} and no result: ${stderr.trim()}`;
      const next = "run the command again; if it keeps failing, report a bug";
      resolve(new CotalError(ErrorCode.Internal, message, { next }));
    });
  });
  let onReply: ((reply: object) => void) | undefined;
  createInterface({ input: child.stdout }).on("line", (line) => {
    const reply = parseJson(line);
    // nats.js prints some connection errors there too.
    if (isObject(reply)) onReply?.(reply);
  });
  const killIfStalled = <T>(pending: Promise<T>): Promise<T> => {
    void watchStart(pending, { pid: child.pid ?? 0, idleMs: IDLE_MS, onSlow }).then(
      (seconds) => seconds !== undefined && child.kill("SIGKILL"),
    );
    return pending;
  };
  return {
    run: async (command, options) => {
      const args = Object.entries(options).flatMap(([name, value]) =>
        value === true ? [`--${name}`] : [`--${name}`, value],
      );
      child.stdin.write(`${JSON.stringify([command, ...args])}\n`);
      const reply = await killIfStalled(Promise.race([new Promise<object>((resolve) => (onReply = resolve)), exited]));
      if (reply instanceof CotalError) throw reply;
      const failure = ErrorReply.safeParse(reply);
      if (!failure.success) return reply;
      const { code, message, next } = failure.data;
      throw new CotalError(isErrorCode(code) ? code : ErrorCode.Internal, message, next === undefined ? {} : { next });
    },
    close: async () => {
      child.stdin.end();
      await killIfStalled(exited);
    },
  };
}
