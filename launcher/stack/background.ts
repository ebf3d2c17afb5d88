/**
 * Starts the launcher as a detached process for `cotal up --detach`, and relays its progress over IPC.
 *
 * If the parent exits before the space is ready, the launcher cancels start-up, so no space is left running unnoticed.
 */
import { spawn } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { CotalError, ErrorCode, isErrorCode } from "../../shared/core/contract/errors.ts";
import type { AuthMode } from "../../shared/core/contract/space-settings.ts";
import { childEnv } from "../processes/child-env.ts";
import type { StackEvent, StackInfo, Report } from "./events.ts";
import { programPath } from "../program-path.ts";
import { launcherPaths, prepareState } from "../../shared/local/state-folder.ts";
import { userManagerSettings } from "./managed-agents.ts";
import { userDaemonSettings } from "./settings.ts";

export type BackgroundOptions = {
  /** Path of the state directory. */
  readonly state: string;
  readonly space?: string | undefined;
  readonly port?: number | undefined;
  readonly auth?: AuthMode | undefined;
  readonly personas?: string | undefined;
  readonly without?: readonly string[] | undefined;
  readonly backup?: boolean | undefined;
};

export type LauncherMessage =
  | { readonly kind: "event"; readonly event: StackEvent }
  | { readonly kind: "ready"; readonly facts: StackInfo }
  | { readonly kind: "failed"; readonly code: string; readonly message: string; readonly next: string | undefined };

/** Resolves when the space is ready. */
export async function startInBackground(launch: BackgroundOptions, report: Report): Promise<StackInfo> {
  prepareState(launch.state);
  const stderrFile = openSync(launcherPaths(launch.state).log("launcher-faults"), "w", 0o600);
  const child = spawn(process.execPath, [programPath("launcher/background-main"), JSON.stringify(launch)], {
    stdio: ["ignore", "ignore", stderrFile, "ipc"],
    detached: true,
    env: childEnv({ ...brokerEnv(), ...userManagerSettings(), ...userDaemonSettings() }),
  });
  closeSync(stderrFile);
  return new Promise((resolve, reject) => {
    child.once("error", (cause) =>
      reject(new CotalError(ErrorCode.Internal, "cannot start the background launcher", { cause })),
    );
    child.once("exit", (code) =>
      reject(
        new CotalError(ErrorCode.Internal, `the background launcher exited with ${code ?? "a signal"}`, {
          next: `read ${launcherPaths(launch.state).log("launcher-faults")}`,
        }),
      ),
    );
    child.on("message", (update: LauncherMessage) => {
      if (update.kind === "event") return report(update.event);
      if (update.kind === "failed") {
        const { code, message, next } = update;
        const options = next === undefined ? {} : { next };
        return reject(new CotalError(isErrorCode(code) ? code : ErrorCode.Internal, message, options));
      }
      child.removeAllListeners("exit");
      // Tell the launcher to keep running after this process disconnects.
      child.send("go", () => {
        child.disconnect();
        child.unref();
        resolve(update.facts);
      });
    });
  });
}

function brokerEnv(): Record<string, string> {
  const binary = process.env["NATS_SERVER_BIN"];
  return binary === undefined ? {} : { NATS_SERVER_BIN: binary };
}
