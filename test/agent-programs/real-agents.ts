/** Starts real agent programs under real runners, on an offline machine with a scripted model. */
import { join } from "node:path";
import { PROGRAMS } from "../../shared/agents/programs/programs.ts";
import type { Persona, PresetName } from "../../shared/agents/files/persona.ts";
import type { InstructionSource } from "../../services/manager/runner/instructions/sources.ts";
import { OWNER, type TestAgent, runnersOf } from "../support/agents/runners.ts";
import { take } from "../support/spaces/sessions.ts";
import { startSpace } from "../support/spaces/space.ts";
import type { Script } from "./coding-model.ts";
import { installAgents } from "./install.ts";
import { type Files, startOfflineMachine } from "./offline-machine.ts";

/** Real programs can be slow to start, or to give up on a request. */
export const PATIENCE = { timeout: 120_000, interval: 50 };

/** Changes a new repository before its agent starts. `base` is the commit that has the agent's instructions. */
type Prepare = (root: string) => Promise<{ cwd?: string; base?: InstructionSource }>;

export type RealAgents = Awaited<ReturnType<typeof startRealAgents>>;
export type RealAgent = Awaited<ReturnType<RealAgents["start"]>>;

export async function programsOf(preset: PresetName): Promise<string> {
  if (preset !== "opencode") return join(await installAgents(), ".bin");
  return join(await installAgents(join(import.meta.dirname, "opencode")), "opencode-linux-x64", "bin");
}

export async function startRealAgents(preset: PresetName) {
  const [machine, space] = await Promise.all([programsOf(preset).then(startOfflineMachine), startSpace()]);
  const runners = runnersOf(space, machine.env);
  const { sessions } = space;
  let turns = 0;
  const start = async (name: string, persona: Partial<Persona>, files: Files = {}, prepare?: Prepare) => {
    const root = machine.repository(name, files);
    const { cwd = root, base } = (await prepare?.(root)) ?? {};
    const command = [...machine.enter, PROGRAMS[preset].program];
    const timings = { retryMs: 500, quietMs: 1000 };
    const agent: TestAgent = await runners.start(name, { agent: preset, command, ...persona }, timings, cwd, base);
    const sender = await sessions.minted({ owner: OWNER, actor: `for_${name}` });
    const nextMessage = async () => (await take(sender, 1))[0].text;
    const workflowTurn = (prompt: string) =>
      agent.runner.call("turn", { id: `${(turns += 1)}`, from: sender.me.id, prompt });
    return Object.assign(agent, {
      cwd,
      sender,
      nextMessage,
      workflowTurn,
      /** Gives it a workflow turn in which the model follows these steps. */
      work: (...steps: Script) => workflowTurn(machine.model.script(...steps)),
      /** Sends it a direct message for which the model follows these steps. */
      send: (...steps: Script) => sender.dm(agent.id, machine.model.script(...steps)),
    });
  };
  return {
    machine,
    sessions,
    start,
    /** Opens a session of the agents' owner, as a person. */
    person: () => sessions.minted({ owner: OWNER, actor: "cli" }),
    holderOf: (role: string) => sessions.minted({ owner: OWNER, actor: role, role }),
    stop: async () => {
      await runners.stopAll();
      await space.stop();
      machine.remove();
    },
  };
}
