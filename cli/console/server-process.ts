/** Starts a console server for one user. It is a separate program, so that it holds none of the CLI's credentials. */
import { fork } from "node:child_process";
import { programPath } from "../../launcher/program-path.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import type { Target } from "../core/connection/target.ts";
import type { Failure } from "./messages.ts";

export type ServerProcess = { readonly url: string; readonly stop: () => void };

export function startServerProcess({ server, space }: Target, port: number): Promise<ServerProcess> {
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("COTAL_"));
  const settings = { COTAL_SERVERS: server, COTAL_CONSOLE_SPACE: space, COTAL_CONSOLE_PORT: String(port) };
  const child = fork(programPath("console/server/main"), {
    env: { ...Object.fromEntries(inherited), ...settings },
    // Ctrl-C must reach only the command, which then stops the server.
    detached: true,
    execArgv: [],
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  return new Promise((resolve, reject) => {
    child.once("error", reject);
    child.once("exit", () =>
      reject(notExecuted(ErrorCode.Internal, "the console server exited", "see its output above")),
    );
    child.once("message", (message: { url: string } | Failure) => {
      if ("url" in message) resolve({ url: message.url, stop: () => child.kill() });
      else reject(notExecuted(message.code, message.message, message.next ?? "choose another port with --port N"));
    });
  });
}
