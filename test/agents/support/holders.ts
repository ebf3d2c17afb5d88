/** Roles whose holders are managed agents of each kind. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { readOptional } from "../../../services/manager/runner/files.ts";
import { THREAD_AGENT } from "../../support/agents/thread-agent.ts";
import { sourceFile } from "../../support/programs/programs.ts";
import type { ManagedSpace } from "../../support/spaces/managed-space.ts";

const PROGRAM_FILE = join(import.meta.dirname, "holder-program.mjs");

export const THREADS = ["maxConcurrentTurns: 4"];
export const ACP = ["agent: acp", `command: ${JSON.stringify(THREAD_AGENT)}`];
export const program = (...args: string[]): string[] => [
  "agent: program",
  `command: ${JSON.stringify([process.execPath, PROGRAM_FILE, sourceFile("shared/sdk/index"), ...args])}`,
];

let count = 0;

/** A new role, whose holders have the persona of the same name. They are despawned when the test ends. */
export function defineRole(space: ManagedSpace, ...fields: string[]) {
  const role = `role${(count += 1)}`;
  const cwd = join(space.workspace, role);
  mkdirSync(cwd);
  space.writePersona(role, `role: ${role}`, `cwd: ${cwd}`, 'acceptFrom: ["*"]', "maxTurnsPerHour: 100000", ...fields);
  const spawn = async () => {
    const agent = await space.agents.spawn({ persona: role, name: `holder${(count += 1)}` });
    onTestFinished(async () => {
      await space.agents.despawn(agent);
    });
    return { ...agent, id: `${agent.owner}.${agent.name}` };
  };
  const send = (text: string, thread?: string) => space.session.request({ role }, text, { thread });
  return {
    role,
    spawn,
    send,
    ask: async (text: string, thread?: string) => (await send(text, thread)).result(),
    /** Sends a request, and waits until a holder has started on it. */
    start: async (text: string, thread?: string) => {
      const request = await send(text, thread);
      await expect.poll(request.status, { timeout: 60_000 }).toMatchObject({ state: "working" });
      return request;
    },
    /** The requests `hold NAME` that the role's programs have started on. */
    held: () => readOptional(join(cwd, "held")).split("\n").slice(0, -1),
    /** Lets the requests `hold NAME` finish. */
    release: (name: string) => writeFileSync(join(cwd, name), ""),
  };
}
