/** The life of a manager on a user's own machine, for a test in one process and one with a real network. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { agentsOf } from "../../../exports/source/agents.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { type ManagedSpace, personaText, untilAgent } from "../../support/spaces/managed-space.ts";

/** A running manager named `laptop`, and a session of its owner on another machine. */
export type Laptop = {
  readonly session: Session;
  readonly instanceId: string;
  readonly isDegraded: () => boolean;
  /** Cuts the link of the manager and its agents, or restores it. */
  readonly setLink: (state: "down" | "up") => Promise<unknown>;
  /** The number of open broker connections from the laptop. */
  readonly connections: () => number;
};

export const POLL = { timeout: 80_000, interval: 200 };
export const CAPABILITIES = "spawn,run,approve,supervise";

/** Creates a workspace with the persona `coder`, which the space's own manager does not have. */
export function createWorkspace(workspace: string): { workspace: string; personas: string } {
  const personas = join(workspace, ".cotal", "agents");
  mkdirSync(personas, { recursive: true });
  writeFileSync(join(personas, "coder.md"), personaText("agent: scripted", "subscribe: []"));
  return { workspace, personas };
}

export async function expectWorkflowTurn({ session, instanceId }: Laptop): Promise<void> {
  const source = `const coder = await spawn("coder");
    const work = await turn(coder, { name: "fix", prompt: "work 0" });
    cotal.output(work.status);`;
  const runs = runsOf(session);
  const { runId } = await runs.start({ source });
  expect(await runs.result(runId)).toMatchObject({ output: "done" });
  const { agents } = await agentsOf(session).list({ run: runId, ended: true });
  expect(agents).toMatchObject([{ manager: instanceId, turns: 1 }]);
}

/** `name` is a running agent on the laptop. */
export async function expectOutageSurvived(laptop: Laptop, name: string): Promise<void> {
  const agents = agentsOf(laptop.session);
  const { pid, uid } = await agents.get(name);
  await laptop.setLink("down");
  await expect.poll(laptop.isDegraded, POLL).toBe(true);
  await expect(agents.spawn({ persona: "coder", name: "refused", on: "laptop" })).rejects.toMatchObject({
    code: "unavailable",
  });
  await laptop.setLink("up");
  await expect.poll(laptop.isDegraded, POLL).toBe(false);
  await untilAgent(agents, name, { pid, uid, restarts: 0 });
  expect(await agents.turn({ agent: { name }, prompt: "work 0" })).toMatchObject({ status: "done" });
  await expect(agents.get("refused")).rejects.toMatchObject({ code: "not-found" });
}

export async function expectRevocationDisconnects({ json }: ManagedSpace, laptop: Laptop): Promise<void> {
  await expect.poll(laptop.connections, POLL).toBeGreaterThanOrEqual(2);
  await json("actor", "revoke", dotForm(laptop.session.me.principal));
  await expect.poll(() => [laptop.connections(), laptop.isDegraded()], POLL).toEqual([0, true]);
  const listed = (await json("manager", "list")).find(({ instanceId }) => instanceId === laptop.instanceId);
  expect(listed).toMatchObject({ name: "laptop" });
  expect(listed).not.toHaveProperty("status");
}
