/** Runs `cotal notify serve` for the local spaces, but only while one of them has somewhere to send notifications. */
import { spawn } from "node:child_process";
import { existsSync, watch } from "node:fs";
import { basename, delimiter, join } from "node:path";
import { CotalError, ErrorCode, toCotalError } from "../../shared/core/contract/errors.ts";
import { nodeProgram } from "../../shared/core/node-program.ts";
import { isExecutable, tryReadFile } from "../../shared/core/files.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { DESKTOP_VARIABLE, childEnv } from "../processes/child-env.ts";
import { type Child, describeChildExit, trackChild } from "../processes/child.ts";
import type { Report } from "./events.ts";
import { openLogFile } from "../processes/log-file.ts";
import { programPath } from "../program-path.ts";
import type { Recorder } from "./recorder.ts";
import { LOOPBACK, knownSpaces, launcherPaths } from "../../shared/local/state-folder.ts";
import { type Supervised, supervise } from "../processes/supervisor.ts";

export const NOTIFIER = "notifier";
const START_IDLE_MS = 60_000;
const GRACE_MS = 2000;

export type SpaceLocation = { readonly state: string; readonly space: string };

/** The files of a space's notifications and triggers. Several are secret. */
export function webhookPaths({ state, space }: SpaceLocation) {
  const at = (...names: string[]): string => join(trustPaths(state).space(space), "webhooks", ...names);
  return {
    webhook: at("webhook.json"),
    secret: at("webhook.secret"),
    /** Contains `off`, or `on` and the time when it was set. Without it, a desktop is used if there is one. */
    desktop: at("desktop"),
    outbox: (destination: string) => at(`${destination}.outbox.json`),
    problems: at("problems.json"),
    notifierLock: at("notifier.lock"),
    /** The address of the latest `cotal console`. */
    console: at("console.json"),
    /** The secrets of actors that need no sign-in. */
    actors: at("actors"),
    triggers: at("triggers"),
    /** One file for each agent, role or workflow that only this state directory publishes over A2A. */
    publications: at("publications"),
    /** One file for each issue, which names the latest run that a trigger started for it. */
    issues: at("issues"),
    listenerLock: at("listener.lock"),
  } as const;
}

/** Writing this file makes the launcher check whether the notifier is needed. */
export const changeSignalFile = (state: string): string => join(launcherPaths(state).run, "notify.changed");

export const DESKTOP_PROGRAM = process.platform === "darwin" ? "osascript" : "notify-send";

export function hasDesktop(env: NodeJS.ProcessEnv = process.env): boolean {
  const hasSession = process.platform === "darwin" || Boolean(env["DISPLAY"] || env["WAYLAND_DISPLAY"]);
  return hasSession && (env["PATH"] ?? "").split(delimiter).some((path) => isExecutable(join(path, DESKTOP_PROGRAM)));
}

export function usesDesktop(location: SpaceLocation): boolean {
  const chosen = tryReadFile(webhookPaths(location).desktop);
  if (chosen !== undefined) return chosen.startsWith("on");
  return process.env[DESKTOP_VARIABLE] !== "off" && hasDesktop();
}

/** Only spaces with sign-in have an owner to notify. */
export const notifiedSpaces = (state: string): string[] =>
  knownSpaces(state).filter(
    (space) =>
      existsSync(trustPaths(state).sentinel(space)) &&
      (existsSync(webhookPaths({ state, space }).webhook) || usesDesktop({ state, space })),
  );

type Options = { readonly state: string; readonly report: Report; readonly signal: AbortSignal };

/** Adds the notifier to `children` whenever it is needed, until the signal aborts. Its failure stops nothing else. */
export function superviseNotifier(
  { state, report, signal }: Options,
  children: Supervised[],
  recorder: Recorder,
): void {
  let current: Supervised | undefined;
  const warn = (thrown: unknown): void => {
    const message = `notifications may not be sent: ${toCotalError(thrown).message}`;
    if (!signal.aborted) report({ kind: "warning", message, next: "run cotal doctor" });
  };
  const remove = async (notifier: Supervised): Promise<void> => {
    if (current !== notifier) return;
    current = undefined;
    await notifier.stop(GRACE_MS);
    children.splice(children.indexOf(notifier), 1);
    recorder.write();
  };
  const update = (): void => {
    if (signal.aborted) return;
    const isNeeded = notifiedSpaces(state).length > 0;
    if (current !== undefined && !isNeeded) remove(current).catch(warn);
    if (current !== undefined || !isNeeded) return;
    const launch = (): Promise<Child> => launchNotifier(state, (port) => recorder.health(NOTIFIER, port));
    const notifier = supervise({ name: NOTIFIER, launch, report, changed: recorder.write });
    children.push((current = notifier));
    notifier.started.catch((thrown: unknown) => {
      if (current === notifier) warn(thrown);
      return remove(notifier).catch(warn);
    });
  };
  try {
    const onChange = (_: unknown, name: string | null): void => {
      if (name === null || name === basename(changeSignalFile(state))) update();
    };
    watch(launcherPaths(state).run, { signal, persistent: false }, onChange).on("error", warn);
  } catch {
    // Without a watch, the notifier starts at the next `cotal up`. `cotal notify set` says so.
  }
  update();
}

function launchNotifier(state: string, listening: (port: number) => void): Promise<Child> {
  const log = launcherPaths(state).log(NOTIFIER);
  const file = openLogFile(log);
  const args = [programPath("cli/main"), "notify", "serve", "--all-local", "--json", "--state", state];
  const child = spawn(nodeProgram(), ["--max-semi-space-size=1", ...args], {
    cwd: state,
    stdio: ["ignore", "pipe", "pipe", "ipc"],
    detached: true,
    env: childEnv({ COTAL_HEALTH_HOST: LOOPBACK, COTAL_HEALTH_PORT: "0" }),
  });
  for (const stream of [child.stdout, child.stderr]) stream?.on("data", file.write);
  child.once("close", file.close);
  const ready = new Promise<number>((resolve) => child.once("message", resolve)).then(listening);
  return trackChild({
    name: NOTIFIER,
    log,
    process: child,
    untilReady: () => ready,
    idleMs: START_IDLE_MS,
    exitError: (end) =>
      new CotalError(ErrorCode.Internal, `the notifier exited with ${describeChildExit(end)}; see ${log}`),
  });
}
