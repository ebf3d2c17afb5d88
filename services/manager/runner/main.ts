/**
 * The runner: a detached process that runs one agent program and exits with it. Its argument is the agent's directory,
 * and its settings (`RunnerInput`) arrive on standard input, which keeps API keys off the disk.
 */
import { text } from "node:stream/consumers";
import { withTimeout } from "../../../shared/core/async/wait.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Controls, RunnerContext, StopReason } from "./context.ts";
import { dispatch } from "./control/dispatch.ts";
import { DEFAULT_TIMINGS, type Failure, type RunnerInput } from "./control/protocol.ts";
import { serveControl, toFailure } from "./control/socket.ts";
import { lastOutput, startChild } from "./drivers/child.ts";
import { parseOwn, socketPath } from "./files.ts";
import { compactJournal } from "./journal/journal.ts";
import { PRESETS, presetWarnings } from "../../../shared/agents/programs/presets.ts";
import { openProgramLink } from "./program-link.ts";
import type { ProgramTurns } from "./work/program-turns.ts";
import { openStatus } from "./status.ts";
import { openTranscript } from "./transcript.ts";
import { type PermitCall, serveServers, serverSecrets } from "./mcp-server/servers.ts";
import { superviseSandbox } from "./sandbox/supervise.ts";
import { eraseOwnFiles } from "./erase/control.ts";

const SECRET_NAME = /KEY|TOKEN|SECRET|PASSW/i;
const MIN_SECRET_LENGTH = 8;

async function run(dir: string, input: RunnerInput): Promise<void> {
  const { a2a } = input.command;
  const secrets = Object.entries(input.command.env)
    .flatMap(([name, value]) => (SECRET_NAME.test(name) ? [value] : []))
    .concat(serverSecrets(input, SECRET_NAME), a2a?.secrets ?? [], Object.values(a2a?.headers ?? {}))
    .filter((value) => value.length >= MIN_SECRET_LENGTH);
  const stopping = new AbortController();
  const stopped = Promise.withResolvers<{ how: StopReason; failure: Failure | undefined }>();
  const releasers: Parameters<RunnerContext["onStop"]>[0][] = [];
  const stop = (how: StopReason, failure?: Failure): void => {
    stopped.resolve({ how, failure });
    stopping.abort();
  };
  const context: RunnerContext = {
    ...input,
    dir,
    preset: PRESETS[input.command.preset],
    timings: { ...DEFAULT_TIMINGS, ...input.launch.timings },
    status: openStatus(dir),
    transcript: openTranscript(dir, secrets),
    stopping: stopping.signal,
    fail: (thrown) => stop("failure", toFailure(thrown)),
    onStop: (release) => releasers.push(release),
  };
  for (const signal of ["SIGTERM", "SIGINT"]) process.on(signal, () => stop("stop"));
  process.on("uncaughtException", (error) => {
    context.fail(error);
    console.error(error);
  });

  context.status.save({ canDrain: true, keepsSendersApart: true });
  const controls = Promise.withResolvers<Controls>();
  await serveControl(socketPath(dir, "control"), dispatch(context, controls.promise, stop));
  const { startMs } = context.timings;
  withTimeout(startAgent(context), startMs, () =>
    notExecuted(
      ErrorCode.DeadlineExceeded,
      `${input.launch.access.name} was not ready after ${startMs / 1000} s${lastOutput(context)}`,
      a2a === undefined
        ? "check that its program speaks ACP, and run cotal doctor"
        : `check that its command serves an agent card at ${new URL(a2a.url).origin}`,
    ),
  ).then(controls.resolve, context.fail);

  const { how, failure } = await stopped.promise;
  await Promise.allSettled(releasers.map((release) => release(how)));
  context.transcript.add("runner", failure === undefined ? "Stopped" : `Stopped: ${failure.message}`);
  context.transcript.flush();
  context.status.save({ state: "stopped", program: undefined, permissions: [], offer: undefined, failure });
  compactJournal(dir);
}

/** Imports on demand, so that the agent program starts while the SDK loads, and an SDK program's runner stays small. */
async function startAgent(context: RunnerContext): Promise<Controls> {
  const ofPreset = presetWarnings(context.preset, { ...context.launch, env: context.command.env });
  for (const warning of [...ofPreset, ...(context.launch.project?.warnings ?? [])])
    context.status.warn(warning, warning);
  const permitting = Promise.withResolvers<PermitCall>();
  await Promise.all([superviseSandbox(context), serveServers(context, permitting.promise)]);
  context.stopping.throwIfAborted();
  if (context.preset.driver === "program") return startProgram(context);
  const needsChild = context.preset.driver !== "terminal" && context.command.file !== "";
  const child = needsChild ? await startChild(context) : undefined;
  const { driveAgent } = await import("./agent.ts");
  return driveAgent(context, child, permitting.resolve);
}

async function startProgram(context: RunnerContext): Promise<Controls> {
  const drain = await openProgramLink(context);
  context.stopping.throwIfAborted();
  await startChild(context);
  context.status.set({ state: "idle" });
  const erase: Controls["erase"] = ({ selection, agent }) => eraseOwnFiles(context, selection, agent);
  return { ...programControls(context), drain, finishTurns: drain, erase };
}

function programControls(context: RunnerContext): Controls {
  const startsBy = performance.now() + context.timings.startMs;
  let loading: Promise<ProgramTurns> | undefined;
  const load = () =>
    (loading ??= import("./work/program-turns.ts").then((module) => module.programTurns(context, startsBy)));
  const turn: Controls["turn"] = async (args) => (await load()).turn(args);
  return {
    turn,
    turnWithFiles: turn,
    turnWithJsonSchema: turn,
    cancelTurn: (args) =>
      void load()
        .then((turns) => turns.cancelTurn(args))
        .catch(context.fail),
    "turn-yield": async (args) => (await load())["turn-yield"](args),
  };
}

async function main(): Promise<void> {
  // Without complete input, the manager died before it could record this process.
  const input = parseOwn<RunnerInput>(await text(process.stdin));
  if (input === undefined) return;
  // The ACP SDK then yields with `setImmediate`. A channel's first message would load all of Node's `fetch`.
  if (input.command.a2a === undefined) Reflect.deleteProperty(globalThis, "MessageChannel");
  await run(process.argv[2] ?? "", input);
}

void main()
  .catch((error: unknown) => console.error(error))
  .finally(() => process.exit());
