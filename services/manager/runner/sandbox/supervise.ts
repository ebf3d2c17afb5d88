/** The runner's part in a sandbox: it serves the proxy, and stops the agent if the sandbox is no longer intact. */
import { lstatSync, watch } from "node:fs";
import { dirname } from "node:path";
import type { Persona } from "../../../../shared/agents/files/persona.ts";
import { sandboxOf } from "../../../../shared/agents/sandbox/settings.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import type { RunnerContext } from "../context.ts";
import { signalGroup } from "../drivers/child.ts";
import { agentSocketPath } from "../files.ts";
import { shareLogin } from "./login.ts";

const MAX_REPORTED_HOSTS = 10;

/** An agent's stored persona can have `sandbox` as text in its metadata. Its command is then not confined. */
const wasSandboxIgnored = ({ metadata }: Pick<Persona, "metadata">): boolean =>
  !/^(?:false|no|off)$/i.test(metadata["sandbox"] ?? "false");

/** Call in the runner before it starts the program. */
export async function superviseSandbox(context: RunnerContext): Promise<void> {
  const { dir, launch, command, status, transcript } = context;
  if (wasSandboxIgnored(launch.persona)) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `${launch.access.name} was spawned by a manager that ignores sandbox`,
      "restart the space, despawn the agent and spawn it again",
    );
  }
  for (const path of command.guarded ?? []) stopIfReplaced(context, path);
  for (const path of command.logins ?? []) shareLogin(context, path);
  const hosts = sandboxOf(launch.persona)?.hosts;
  if (hosts === undefined) return;
  const blocked = new Set<string>();
  const { openProxy } = await import("../../sandbox/proxy.ts");
  await openProxy(agentSocketPath(dir, launch, "net"), hosts, (host) => {
    if (blocked.has(host)) return;
    transcript.add("runner", `The sandbox blocked a connection to ${host}`);
    if (blocked.size >= MAX_REPORTED_HOSTS) return;
    blocked.add(host);
    status.warn("hosts", `its sandbox blocked ${transcript.clean([...blocked].join(", "), 300)}`);
  });
}

/** The manager then restarts the agent, in a sandbox that covers the new file. */
function stopIfReplaced({ status, stopping, fail }: RunnerContext, path: string): void {
  const identity = (): string => {
    const stats = lstatSync(path, { throwIfNoEntry: false });
    return stats === undefined ? "" : `${stats.ino} ${stats.birthtimeMs}`;
  };
  const original = identity();
  watch(dirname(path), { signal: stopping }, () => {
    if (identity() === original || stopping.aborted) return;
    const { program } = status.get();
    fail(notExecuted(ErrorCode.Unavailable, `${path} was replaced, so the sandbox must be made again`));
    if (program !== undefined) signalGroup(program.pid, "SIGKILL");
  });
}
