/** Holders that work on a request when a process is killed. The test and the benchmark `killed` share these. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readOptional } from "../../../services/manager/runner/files.ts";
import { THREAD_AGENT, promptsIn } from "../../support/agents/thread-agent.ts";
import { startModel } from "../../support/models/stand-in.ts";
import { sourceFile } from "../../support/programs/programs.ts";
import { type ManagedSpace, sigkill } from "../../support/spaces/managed-space.ts";

export type Holder = {
  readonly role: string;
  readonly address: string;
  /** How often a program has started on the request `hold NAME`. */
  readonly starts: (name: string) => number;
  readonly release: (name: string) => void;
  /** Kills the holder's process. Something then starts it again. */
  readonly kill: () => Promise<void>;
  readonly stop: () => Promise<void>;
};

const PROGRAM = [join(import.meta.dirname, "holder-program.mjs"), sourceFile("shared/sdk/index")];
let count = 0;

function newRole(space: ManagedSpace) {
  const role = `killed${(count += 1)}`;
  const cwd = join(space.workspace, role);
  mkdirSync(cwd);
  const starts = (name: string): number =>
    [...readOptional(join(cwd, "held")).split("\n"), ...promptsIn(cwd).map(({ text }) => text.split(" ")[1])].filter(
      (each) => each === name,
    ).length;
  return { role, cwd, starts, release: (name: string) => writeFileSync(join(cwd, name), "") };
}

type Victims = readonly ("manager" | "runner" | "program")[];

async function managed(space: ManagedSpace, agent: "acp" | "program", victims: Victims): Promise<Holder> {
  const { role, cwd, ...rest } = newRole(space);
  const command = JSON.stringify(agent === "acp" ? THREAD_AGENT : [process.execPath, ...PROGRAM]);
  space.writePersona(role, `agent: ${agent}`, `command: ${command}`, `role: ${role}`, `cwd: ${cwd}`);
  return { ...(await spawnHolder(space, role, victims)), ...rest };
}

async function modelAgent(space: ManagedSpace, victims: Victims): Promise<Holder> {
  const { role } = newRole(space);
  const releases = new Map<string, PromiseWithResolvers<void>>();
  const releaseOf = (name: string) => releases.getOrInsertComputed(name, () => Promise.withResolvers());
  const model = await startModel(({ question }) => releaseOf(question.split(" ")[1]).promise.then(() => "done"));
  space.defer(async () => model.stop());
  space.writePersona(role, "agent: model", `url: ${model.url}`, "model: any", `role: ${role}`);
  return {
    ...(await spawnHolder(space, role, victims)),
    starts: (name) => model.calls.filter(({ question }) => question === `hold ${name}`).length,
    release: (name) => releaseOf(name).resolve(),
  };
}

/** The persona has the role's name. */
async function spawnHolder(space: ManagedSpace, role: string, victims: Victims) {
  const { owner } = await space.agents.spawn({ persona: role });
  const kill = async (): Promise<void> => {
    const { runnerPid, pid } = await space.agents.get(role);
    const pids = { manager: space.pid("manager"), runner: runnerPid, program: pid };
    for (const victim of victims) sigkill(pids[victim]);
  };
  const stop = async (): Promise<void> => {
    await space.agents.despawn(role);
  };
  return { role, address: `${owner}.${role}`, kill, stop };
}

/** An SDK program that runs outside a manager. `start` adds a process of the same actor. */
export async function unmanagedProgram(space: ManagedSpace) {
  const { role, cwd, ...rest } = newRole(space);
  await space.json("actor", "grant", role, "--role", role);
  const options = { module: sourceFile("shared/local/signed-in"), state: space.state, servers: space.servers, role };
  const running = new Map<number, Promise<unknown>>();
  const start = (): number => {
    const child = spawn(process.execPath, [...PROGRAM, "outside", JSON.stringify(options)], { cwd, stdio: "inherit" });
    running.set(Number(child.pid), once(child, "exit"));
    return Number(child.pid);
  };
  const stop = async (): Promise<void> => {
    for (const pid of running.keys()) sigkill(pid);
    await Promise.all(running.values());
    running.clear();
  };
  const kill = async (): Promise<void> => {
    await stop();
    start();
  };
  return {
    role,
    address: `${space.session.me.principal.owner}.${role}`,
    ...rest,
    firstPid: start(),
    start,
    kill,
    stop,
  };
}

export const KILLS = {
  acp_runner: (space) => managed(space, "acp", ["runner"]),
  /** As when the manager's container is killed. */
  manager_and_acp: (space) => managed(space, "acp", ["manager", "runner", "program"]),
  model_process: (space) => modelAgent(space, ["runner"]),
  manager_and_model: (space) => modelAgent(space, ["manager", "runner"]),
  program: (space) => managed(space, "program", ["program"]),
  manager_and_program: (space) => managed(space, "program", ["manager", "runner", "program"]),
  unmanaged_program: unmanagedProgram,
} satisfies Record<string, (space: ManagedSpace) => Promise<Holder>>;
