/** The runner's end of the link to an SDK program's sessions: learns whether it takes role requests, and drains it. */
import type { Socket } from "node:net";
import { retry } from "../../../shared/core/async/retry.ts";
import { splitLines } from "../../../shared/core/async/split-lines.ts";
import { whenAborted } from "../../../shared/core/async/wait.ts";
import { FromProgram, FromRunner } from "../../../shared/identity/contract/program-link.ts";
import type { RunnerContext } from "./context.ts";
import type { Commands, RunnerStatus } from "./control/protocol.ts";
import { listen } from "./control/socket.ts";
import { signalGroup } from "./drivers/child.ts";
import { agentSocketPath } from "./files.ts";

type LinkedSession = { takesRole: boolean; isDrained: boolean };

const MAX_SESSIONS = 64;
/** A program can send anything, and the words of a session need only a few bytes. */
const MAX_BYTES = 4096;
const POLL_MS = 50;

/** Call it before the program starts. Returns the command that drains the program. */
export async function openProgramLink(context: RunnerContext): Promise<Commands["drain"]> {
  const { dir, launch, status, stopping, transcript } = context;
  const sessions = new Map<Socket, LinkedSession>();
  let hasLinked = false;
  let draining: Promise<void> | undefined;
  const send = (word: string): void => sessions.forEach((_, socket) => socket.write(`${word}\n`));
  const report = (): void => status.set({ programSession: summarise([...sessions.values()]) });

  const serve = async (socket: Socket): Promise<void> => {
    const session = { takesRole: false, isDrained: false };
    sessions.set(socket, session);
    hasLinked = true;
    report();
    if (draining !== undefined) socket.write(`${FromRunner.Drain}\n`);
    socket.on("readable", () => {
      if (socket.bytesRead > MAX_BYTES) socket.destroy();
    });
    for await (const word of splitLines(socket)) {
      session.takesRole ||= word === FromProgram.TakesRole;
      session.isDrained ||= word === FromProgram.Drained;
      report();
    }
  };
  await listen(agentSocketPath(dir, launch, "sdk"), launch.user, (socket) => {
    socket.on("close", () => {
      if (sessions.delete(socket)) report();
    });
    if (sessions.size >= MAX_SESSIONS) socket.destroy();
    else serve(socket).catch(() => socket.destroy());
  });
  // Otherwise, if the program is killed, the broker waits a minute before it offers these requests to another holder.
  context.onStop(async () => {
    if (draining !== undefined) send(FromRunner.Release);
  });

  const drainSessions = async (): Promise<void> => {
    send(FromRunner.Drain);
    // `working` stands for a workflow's turn.
    const isDone = (): boolean =>
      [...sessions.values()].every(({ isDrained }) => isDrained) && status.get().state !== "working";
    await retry({ until: Boolean, delay: POLL_MS, signal: stopping }, isDone);
  };
  /** Only its exit shows that a program without the link has finished. */
  const askToExit = (): Promise<void> => {
    const { program } = status.get();
    if (program !== undefined) signalGroup(program.pid, "SIGTERM");
    return whenAborted(stopping);
  };
  return () => {
    if (draining === undefined) transcript.add("runner", "Draining");
    return (draining ??= hasLinked ? drainSessions() : askToExit());
  };
}

function summarise(sessions: readonly LinkedSession[]): RunnerStatus["programSession"] {
  if (sessions.length === 0) return "closed";
  return sessions.some(({ takesRole }) => takesRole) ? "takes-role" : "open";
}
