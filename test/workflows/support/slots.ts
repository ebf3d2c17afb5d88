/** A space with a small manager, and runs whose agents show whether they have kept their conversations. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { approvalsOf } from "../../../shared/checkpoints/client/approvals.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { startManagedSpace } from "../../support/spaces/managed-space.ts";
import { until } from "../../support/until.ts";

export type SlotSpace = Awaited<ReturnType<typeof startSlotSpace>>;

export const opening = (persona = "remembering"): string => `
  const agent = await spawn("${persona}", { onFork: "adopt" });
  await turn(agent, { name: "first", prompt: cotal.input });`;

/** Its output is the input and the word `again`, if the agent still has its conversation. */
export const approved = (persona?: string): string => `${opening(persona)}
  await checkpoint("accept", "Accept?");
  cotal.output((await turn(agent, { name: "second", prompt: "again" })).note);`;

export const failing = (persona?: string): string => `${opening(persona)}
  await sleep("1ms", { name: "last" });
  throw new Error("a bug");`;

/** The persona `remembering` can reopen its conversation, and `forgetful` cannot. */
export async function startSlotSpace(capacity: number, env: Record<string, string> = {}) {
  const space = await startManagedSpace({ COTAL_MANAGER_CAPACITY: String(capacity), ...env }, undefined, ["workflow"]);
  const conversations = join(space.root, "conversations");
  mkdirSync(conversations);
  const program = [process.execPath, join(import.meta.dirname, "remembering-agent.mjs")];
  const remembering = `command: ${JSON.stringify([...program, conversations])}`;
  space.writePersona("remembering", remembering);
  space.writePersona("forgetful", `command: ${JSON.stringify(program)}`);
  const runs = runsOf(space.session);
  const begin = async (source: string, input = "hello"): Promise<string> => (await runs.start({ source, input })).runId;
  const untilAsked = (count: number, timeoutMs = 120_000): Promise<unknown> =>
    until(
      `${count} runs wait for approval`,
      async () => {
        await sleep(count > 10 ? 2000 : 200);
        const { length } = await approvalsOf(space.session).list();
        return length === count || `${length} do`;
      },
      timeoutMs,
    );
  return {
    ...space,
    runs,
    /** The line of a persona file that runs the agent `remembering`. */
    remembering,
    begin,
    untilAsked,
    /** Starts runs of `approved`, with the inputs `run0`, `run1` and so on. */
    beginMany: (count: number, source = approved()): Promise<string[]> =>
      mapConcurrent(
        Array.from({ length: count }, (_, index) => `run${index}`),
        8,
        (input) => begin(source, input),
      ),
    approve: async (runId: string): Promise<unknown> => {
      await runs.answer(runId);
      const { output, error } = await runs.result(runId);
      return error ?? output;
    },
    agentOf: async (run: string) => (await space.agents.list({ run })).agents[0],
    withProcesses: async () => (await space.agents.list()).agents.filter(({ runnerPid }) => runnerPid !== undefined),
  };
}
