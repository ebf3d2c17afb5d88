/** Runs a remote manager as a child process, sends its registration requests, and prints what it reports. */
import { fork } from "node:child_process";
import { once } from "node:events";
import { programPath } from "../../../launcher/program-path.ts";
import {
  type Register,
  type RemoteSettings,
  type ManagerMessage,
  type RegisterReply,
  type SentError,
  toSentError,
} from "../../../shared/agents/manager-process.ts";
import { CotalError, ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";

export type ManagerPlan = { readonly name: string; readonly settings: RemoteSettings; readonly register: Register };

type LogLine = { readonly msg: string; readonly agent?: string; readonly err?: { readonly message?: string } };

export async function runManagerProcess(plan: ManagerPlan, out: Output): Promise<void> {
  const child = fork(programPath("services/manager/remote/main"), [JSON.stringify(plan.settings)], {
    // Ctrl-C must reach only this CLI process, which then stops the manager.
    detached: true,
    execArgv: [],
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => child.kill());
  const reply = (message: RegisterReply): void => void child.send(message, () => undefined);
  let failure: SentError | undefined;
  child.on("message", (message: ManagerMessage) => {
    if (message.kind === "failed") failure = message.error;
    else if (message.kind !== "register") print(plan, out, message);
    else {
      plan.register(message.step).then(
        (registration) => reply({ registration }),
        (thrown: unknown) => reply({ error: toSentError(toCotalError(thrown)) }),
      );
    }
  });
  await once(child, "close");
  if (failure !== undefined) throw new CotalError(failure.code, failure.message, failure);
  if (child.exitCode === 0 || child.signalCode === "SIGTERM") return;
  throw new CotalError(ErrorCode.Internal, "the manager's process crashed", {
    next: "start it again; its agents are still running",
  });
}

function print({ name, settings }: ManagerPlan, out: Output, message: ManagerMessage): void {
  if (message.kind === "ready") {
    out.item({ ...message, name }, `Ready as manager ${name} (id ${message.instanceId}).`);
    if (settings.hosting !== undefined)
      out.note(
        `Start an agent here with: cotal spawn PERSONA --on ${name}`,
        "Ctrl-C stops the agents until the next start.",
      );
  } else if (message.kind === "degraded") {
    const { message: why, next } = message.error;
    out.notice(message, oneLine(`Degraded, so no agent is started or restarted: ${why}${next ? ` (${next})` : ""}`));
  } else if (message.kind === "recovered") {
    out.notice(message, "No longer degraded.");
  } else if (message.kind === "log") {
    const entry = JSON.parse(message.line) as LogLine;
    out.notice(
      { ...entry, kind: "log" },
      oneLine([entry.agent, entry.msg, entry.err?.message].filter(Boolean).join(": ")),
    );
  }
}
