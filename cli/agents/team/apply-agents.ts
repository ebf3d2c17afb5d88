/**
 * Makes the changes of a plan for a team's agents.
 *
 * Invariants
 * 1. New holders of roles start before anything stops. If one of them cannot serve, every earlier version stays.
 * 2. A holder of an earlier version drains only while all of its role's new holders serve.
 * 3. Any other agent whose persona has changed is updated, and so keeps its requests, messages and conversations.
 */
import { spawnAndWait } from "../../../shared/agents/client/slow-start.ts";
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { DEFAULT_DRAIN_MS } from "../../../shared/agents/files/team-roles.ts";
import { startsPrograms } from "../../../shared/agents/programs/slots.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { CotalError, ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";
import type { TeamContext } from "./checks.ts";
import { installedPersona, storePersona } from "./personas.ts";
import { type TeamChange, endsOldVersion, isServing, isStart, personaOf } from "./plan.ts";

const CONCURRENT_CHANGES = 4;
/** These start no program, and the daemons combine the reads and writes of concurrent spawns. */
const CONCURRENT_MODEL_STARTS = 16;
const TEST_REQUEST_MS = 120_000;
const DONE = { start: "Started", replace: "Replaced", keep: "Unchanged:", stop: "Stopped", drain: "Drained" } as const;

export function reportChange(out: Output, { action, name, running }: TeamChange, applied: boolean): void {
  out.item({ kind: "team-change", name, action, applied }, `${applied ? DONE[action] : `Would ${action}`} ${name}`);
  if (action === "keep" && running !== undefined && !isServing(running))
    out.note(oneLine(`Warning: ${name} is ${running.state}. ${running.detail ?? ""}`));
}

const isNewHolder = ({ action, role }: TeamChange): boolean => action === "start" && role !== undefined;

/** Makes every change, except that it leaves the holders of removed personas to `drainRemoved`. */
export async function applyAgents(context: TeamContext, label: string, changes: readonly TeamChange[]): Promise<void> {
  const { agents, out } = context;
  // Store the personas first, so that if one is refused, no agent has been stopped yet.
  const restorePersonas = await storePersonas(context, changes);
  try {
    await startHolders(context, label, changes);
  } catch (thrown) {
    await restorePersonas();
    throw thrown;
  }
  // Stop the other agents before starting any, to free capacity.
  const others = changes.filter((change) => change.action !== "drain" && !isNewHolder(change));
  await mapConcurrent(others, CONCURRENT_CHANGES, async (change) => {
    const { action, running } = change;
    if (action === "stop" && running !== undefined) await agents.despawn(running, { reason: reasonOf(change) });
    if (!isStart(change)) reportChange(out, change, true);
  });
  const starts = others.filter(isStart);
  const areLight = starts.every((change) => change.action === "start" && !startsPrograms(personaOf(change)));
  await mapConcurrent(starts, areLight ? CONCURRENT_MODEL_STARTS : CONCURRENT_CHANGES, async (change) =>
    reportStart(out, change, await startOrUpdate(context, label, change)),
  );
  await drain(
    context,
    changes.filter(({ action, text }) => action === "drain" && text !== undefined),
  );
}

/** Call it once the team's publications and schedules no longer use those roles. */
export const drainRemoved = (context: TeamContext, changes: readonly TeamChange[]): Promise<void> =>
  drain(
    context,
    changes.filter(({ action, text }) => action === "drain" && text === undefined),
  );

function reasonOf(change: TeamChange): string {
  if (change.text === undefined) return "removed from its team";
  return change.action === "replace" || endsOldVersion(change) ? "its persona changed" : "its role needs fewer holders";
}

/** Returns a function that puts back the persona files that were there. A space's stored personas cannot be read. */
async function storePersonas({ agents, target }: TeamContext, changes: readonly TeamChange[]) {
  const texts = new Map(changes.map(({ persona, text }) => [persona, text]));
  const earlier = [...texts.keys()].map((name) => [name, installedPersona(target, name)] as const);
  for (const [name, text] of texts) await storePersona(agents, target, name, text);
  return async (): Promise<void> => {
    for (const [name, text] of earlier) if (text !== undefined) await storePersona(agents, target, name, text);
  };
}

async function startOrUpdate(context: TeamContext, label: string, change: TeamChange): Promise<AgentInfo> {
  const { agents, out } = context;
  const { running } = change;
  if (running === undefined) return spawn(context, label, change);
  if (running.state === "working") out.note(`Waiting for ${running.name} to finish its turn.`);
  if (canUpdate(context, running)) return agents.update(running);
  await agents.despawn(running, { reason: reasonOf(change), drainMs: DEFAULT_DRAIN_MS });
  return spawn(context, label, change);
}

/** An agent has another spawner if, for example, its team has got a name, and with it an actor of its own. */
const canUpdate = ({ session }: TeamContext, { state, uid, spawnedBy }: AgentInfo): boolean =>
  state !== "stopping" && uid !== undefined && spawnedBy === dotForm(session.me.principal);

const spawn = ({ agents, out }: TeamContext, team: string, { persona, name }: TeamChange): Promise<AgentInfo> =>
  spawnAndWait(agents, { persona, name, team }, () => out.note(`Still waiting for ${name} to start.`));

function reportStart(out: Output, change: TeamChange, { name, detail }: AgentInfo): void {
  reportChange(out, change, true);
  if (detail !== undefined) out.note(`${name}: ${oneLine(detail)}`);
}

async function startHolders(context: TeamContext, label: string, changes: readonly TeamChange[]): Promise<void> {
  const replaced = new Set(changes.filter(endsOldVersion).map(({ persona }) => persona));
  // An interrupted `team up` may have started these, and not have seen them serve.
  const unconfirmed = changes.filter(({ action, persona }) => action === "keep" && replaced.has(persona));
  const holders = new Map<TeamChange, AgentInfo>();
  try {
    await mapConcurrent([...unconfirmed, ...changes.filter(isNewHolder)], CONCURRENT_CHANGES, async (change) => {
      const agent = change.running ?? (await spawn(context, label, change));
      holders.set(change, agent);
      holders.set(change, await waitUntilServing(context, agent));
    });
    // Only now, because a holder may ask other roles.
    await mapConcurrent([...holders], CONCURRENT_CHANGES, ([change, agent]) => sendTestRequest(context, change, agent));
  } catch (thrown) {
    // None may stay, or the next `team up` would find nothing to change, and succeed.
    await Promise.all([...holders].map(([change, agent]) => withdraw(context, change, agent)));
    if (replaced.size === 0) throw thrown;
    const { code, message, next, details } = toCotalError(thrown);
    const advice = ["the earlier versions still serve", next].filter(Boolean).join("; ");
    throw new CotalError(code, message, { next: advice, details, cause: thrown });
  }
  for (const [change, agent] of holders) if (isStart(change)) reportStart(context.out, change, agent);
}

async function sendTestRequest({ session }: TeamContext, { role }: TeamChange, agent: AgentInfo): Promise<void> {
  if (role?.testRequest === undefined) return;
  const to = { agent: dotForm({ owner: agent.owner, actor: agent.name }) };
  const request = await session.request(to, role.testRequest, { timeoutMs: TEST_REQUEST_MS });
  const { state, text } = await request.result();
  if (state === "answered" || state === "needs-input") return;
  const message = `the test request to ${agent.name} ended as ${state}${text ? `: ${keepStart(text, 300)}` : ""}`;
  throw new CotalError(ErrorCode.FailedPrecondition, message, { next: `read cotal logs ${agent.name}` });
}

async function waitUntilServing({ agents, out }: TeamContext, agent: AgentInfo): Promise<AgentInfo> {
  try {
    return await agents.waitUntilServing(agent);
  } catch (thrown) {
    const { code, message, next } = toCotalError(thrown);
    if (code !== ErrorCode.Unimplemented) throw thrown;
    out.notice({ kind: "warning", message, next }, oneLine(`Warning: ${message}; ${next}`));
    return agent;
  }
}

/** A failure here must not hide the one that made it necessary. */
async function withdraw({ agents, out }: TeamContext, { name, role }: TeamChange, agent: AgentInfo): Promise<void> {
  try {
    await agents.despawn(agent, { reason: "its team's new version did not start", drainMs: role?.drainMs });
    out.note(`Stopped ${name} again.`);
  } catch (thrown) {
    out.note(oneLine(`Cannot stop ${name}: ${toCotalError(thrown).message}`));
  }
}

/** All drain at once, so that none takes the requests that another one hands over. */
async function drain({ agents, out }: TeamContext, changes: readonly TeamChange[]): Promise<void> {
  await mapConcurrent(changes, Math.max(1, changes.length), async (change) => {
    const { running, role } = change;
    if (running !== undefined) await agents.despawn(running, { reason: reasonOf(change), drainMs: role?.drainMs });
    reportChange(out, change, true);
  });
}
