/** Finds what would make `cotal team up` fail, before it stops an agent or changes a persona. */
import { join } from "node:path";
import { mintedGrant } from "../../identity/minted-capabilities.ts";
import { readIfThere } from "../../../shared/core/files.ts";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import { PERSONAL_CAPABILITIES } from "../../../services/auth/managed/delegator.ts";
import { isInheritable } from "../../../shared/user-services/server/access.ts";
import { type ActorPermissions, excessDelegation } from "../../../services/auth/authority/envelope.ts";
import { MAX_PERSONAS, MAX_TOTAL_KIB, parseDefinedPersona } from "../../../shared/agents/files/defined-persona.ts";
import { NOT_FOUND, fallbackProblem } from "../../../shared/agents/programs/fallback.ts";
import { type LaunchFinding, groupFindings } from "../../../shared/agents/programs/launch-check.ts";
import { slotlessCapacity, startsPrograms } from "../../../shared/agents/programs/slots.ts";
import type { Agents } from "../../../shared/sdk/agents/agents.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import type { ManagerInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { grantedCapabilities } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { OWN_ACTOR, exchangeOnce } from "../../../shared/local/sign-in/sign-in.ts";
import type { CliSessionOptions } from "../../core/connection/session.ts";
import type { Target } from "../../core/connection/target.ts";
import { grantedActors } from "../../messaging/recipient.ts";
import { plural } from "../../core/output/text.ts";
import { printLaunchFindings } from "../launch-findings.ts";
import { isLocal, personaFolder, previewPersona, unreachableError } from "./personas.ts";
import { type TeamChange, isStart, personaOf } from "./plan.ts";

export type TeamContext = CliSessionOptions & { readonly session: Session; readonly agents: Agents };

const refuse = (code: ErrorCode, message: string, next: string): Error =>
  notExecuted(code, message, `no agent was changed; ${next}`);

/** Throws if the changes cannot all be made. Prints warnings about agents that would start but may not work. */
export async function checkChanges(context: TeamContext, changes: readonly TeamChange[]): Promise<void> {
  const { agents, target, out } = context;
  const starts = changes.filter(isStart);
  if (starts.length === 0) return;
  const hosts = await hostsFor(context);
  if (personaFolder(target) === undefined) await checkDefinitions(agents, changes);
  // The holders of roles start first, before any agent has stopped.
  checkCapacity(
    hosts,
    starts.filter(({ role }) => role !== undefined),
  );
  checkCapacity(hosts, changes);
  await Promise.all([checkNames(context, starts), checkPermissions(context, starts)]);

  const named: [string, LaunchFinding[]][] = [];
  const withoutFindings = new Set<string>();
  // One at a time, because each check stores a copy that counts towards the owner's limits.
  for (const change of onePerPersona(starts)) {
    const launch = launchSettingsOf(change);
    if (withoutFindings.has(launch)) continue;
    const found = await askManagers(context, change, hosts.length);
    if (found.length === 0) withoutFindings.add(launch);
    named.push([change.name, found]);
  }
  // The managers checked each persona alone, so they could not find a fallback that is yet to be stored.
  const isPending = ({ message }: LaunchFinding): boolean =>
    changes.some(({ persona, text }) => text !== undefined && message === fallbackProblem(persona, NOT_FOUND));
  const findings = groupFindings(named.map(([name, found]) => [name, found.filter((one) => !isPending(one))]));
  const [first, ...others] = findings.filter(({ level }) => level === "error");
  printLaunchFindings(out, [...findings.filter(({ level }) => level !== "error"), ...others]);
  if (first === undefined) return;
  throw refuse(ErrorCode.FailedPrecondition, `the manager cannot start ${first.message}`, first.next);
}

/** The same for personas that differ only in what cannot keep an agent from starting. A fallback's check uses the name. */
function launchSettingsOf(change: TeamChange): string {
  const { name, instructions: _, description: __, role: ___, ...settings } = personaOf(change);
  return JSON.stringify(settings.fallback === undefined ? settings : [name, settings]);
}

const onePerPersona = (changes: readonly TeamChange[]): TeamChange[] =>
  changes.filter((change) => change === changes.find(({ persona }) => persona === change.persona));

/** The managers that could run the team. Only the local manager reads the personas in the state directory. */
async function hostsFor({ agents, target }: TeamContext): Promise<ManagerInfo[]> {
  const { managers, unreachable } = await agents.managers();
  if (unreachable.length > 0) throw unreachableError(unreachable);
  const only = isLocal(target) ? localInstance(target) : undefined;
  const hosts = managers.filter(
    ({ instanceId, execution, degraded }) =>
      execution !== "none" && degraded === undefined && instanceId === (only ?? instanceId),
  );
  if (hosts.length > 0) return hosts;
  throw refuse(ErrorCode.FailedPrecondition, "no manager can start the team's agents now", "run cotal doctor");
}

const localInstance = ({ state, space }: Target): string | undefined =>
  readIfThere(join(launcherPaths(state).managed(space), "instance"))?.trim();

/** Applies the rules of `persona-set` to all the personas, so that none is stored if one would be refused. */
async function checkDefinitions(agents: Agents, changes: readonly TeamChange[]): Promise<void> {
  const { personas: stored } = await agents.personas();
  const file = stored.find(({ name, source }) => source === "file" && changes.some(({ persona }) => persona === name));
  if (file !== undefined) {
    throw refuse(ErrorCode.Conflict, `${file.name} is a persona file on a manager's host`, "rename the agent");
  }
  const wanted = onePerPersona(changes).flatMap(({ persona: name, text }) =>
    text === undefined ? [] : { name, text },
  );
  for (const { name, text } of wanted) parseDefinedPersona(text, `${name}.md`);
  const others = stored.filter(
    ({ name, source }) => source === "defined" && !changes.some(({ persona }) => persona === name),
  );
  const bytes = Buffer.byteLength(JSON.stringify(wanted));
  if (wanted.length + others.length <= MAX_PERSONAS && bytes <= MAX_TOTAL_KIB * 1024) return;
  throw refuse(
    ErrorCode.ResourceExhausted,
    `an owner may define at most ${MAX_PERSONAS} personas with ${MAX_TOTAL_KIB} KiB in total`,
    "make the team smaller, or remove others with cotal persona remove",
  );
}

/** A holder that drains frees its slot only after the new agents have started. */
function checkCapacity(hosts: readonly ManagerInfo[], changes: readonly TeamChange[]): void {
  const starts = changes.filter(isStart);
  const programs = starts.filter((change) => startsPrograms(personaOf(change)));
  const freed = (id: string): number =>
    changes.filter(({ action, running }) => ["stop", "replace"].includes(action) && running?.manager === id).length;
  const free = hosts.reduce((sum, host) => sum + Math.max(0, host.capacity - host.agents + freed(host.instanceId)), 0);
  const slotless = hosts.reduce((sum, { capacity }) => sum + slotlessCapacity(capacity), 0);
  assertCapacity(programs.length, "agent", free);
  assertCapacity(starts.length - programs.length, "model agent", slotless);
}

function assertCapacity(needed: number, noun: string, free: number): void {
  if (needed <= free) return;
  throw refuse(
    ErrorCode.ResourceExhausted,
    `the team has ${plural(needed, noun)} to start, but there is capacity for ${free}`,
    "despawn other agents, or raise COTAL_MANAGER_CAPACITY",
  );
}

/** An agent cannot have the name of another of its owner's actors, such as one that `cotal mcp --as` created. */
async function checkNames({ session, agents, target }: TeamContext, starts: readonly TeamChange[]): Promise<void> {
  const { owner } = session.me.principal;
  const names = starts.filter(({ action }) => action === "start").map(({ name }) => name);
  const addresses = names.map((actor) => dotForm({ owner, actor }));
  if (names.length === 0) return;
  const [granted, { agents: recent }, audiences] = await Promise.all([
    // Only the operator can see an actor that has never signed in.
    grantedActors(target, ...addresses).catch(() => []),
    agents.list({ ended: true }),
    Promise.all(addresses.map((to) => session.audience({ kind: "dm", to }))),
  ]);
  // The inbox of an agent that has just ended is removed a little later.
  const hasInbox = (name: string, index: number): boolean =>
    ["online", "offline"].includes(audiences[index]?.state ?? "") && recent.every((agent) => agent.name !== name);
  const taken = names.find(
    (name, index) => name === OWN_ACTOR || granted.some(({ actor }) => actor === name) || hasInbox(name, index),
  );
  if (taken === undefined) return;
  throw refuse(
    ErrorCode.Conflict,
    `the name ${taken} is in use by another of your actors`,
    `rename the agent${taken === OWN_ACTOR ? "" : `, or free the name with cotal actor revoke ${owner}.${taken}`}`,
  );
}

async function checkPermissions(context: TeamContext, starts: readonly TeamChange[]): Promise<void> {
  const { target, credentials, session } = context;
  const grant =
    credentials.kind === "user" ? (await exchangeOnce(target, credentials.actor)).grant : mintedGrant(credentials);
  for (const change of starts) {
    const [{ name }, persona] = [change, personaOf(change)];
    const wanted = { ...persona, capabilities: grantedCapabilities(persona.capabilities ?? []) };
    const isOwn = persona.owner === undefined || persona.owner === session.me.principal.owner;
    const excess = isOwn ? excessOf(grant, wanted) : "its persona is reserved for another owner";
    if (excess === undefined) continue;
    throw refuse(ErrorCode.PermissionDenied, `cannot spawn ${name}: ${excess}`, "remove that from the persona");
  }
}

function excessOf(
  grant:
    | (ActorPermissions & Partial<Record<"services" | "passedOnServices", readonly string[] | undefined>>)
    | undefined,
  wanted: ActorPermissions,
): string | undefined {
  const personal = wanted.capabilities.find((capability) => PERSONAL_CAPABILITIES.includes(capability));
  if (personal !== undefined) return `the capability ${personal} is for people`;
  const services = grant?.passedOnServices ?? grant?.services ?? [];
  const capabilities = wanted.capabilities.filter((capability) => !isInheritable(capability, services));
  const excess = grant && excessDelegation(grant, { ...wanted, capabilities });
  const isWithheld = capabilities.some((capability) => isInheritable(capability, grant?.services ?? []));
  return excess && `${excess}, which you may not${isWithheld ? " pass on (see cotal service pass-on)" : ""}`;
}

/** Returns the findings of a manager that could start the agent, or else why none can. */
async function askManagers(context: TeamContext, change: TeamChange, hostCount: number): Promise<LaunchFinding[]> {
  const listed = await previewPersona(context.agents, context.target, change.persona, change.text ?? "");
  const checks = listed.flatMap((persona) => persona.checks ?? []);
  const usable = checks.filter(({ agent }) => agent !== undefined);
  const [best] = usable.toSorted((a, b) => a.findings.length - b.findings.length);
  if (best !== undefined) {
    // A running agent of the same preset shows that a sign-in which was not found may still work.
    const mayBreak = change.running !== undefined && change.running.agent !== best.agent;
    return best.findings.map((finding) => (mayBreak ? requireSignIn(finding) : finding));
  }
  if (checks.length >= hostCount) return checks.flatMap(({ findings }) => findings);
  if (listed.every(({ problem }) => problem !== undefined)) {
    const message = listed[0]?.problem ?? "its persona was not found";
    return [{ level: "error", about: "launch", message, next: "run cotal doctor" }];
  }
  const message = "its program was not checked on every manager";
  return [
    ...checks.flatMap(({ findings }) => findings).map((finding) => withLevel(finding, "warning")),
    { level: "note", about: "launch", message, next: "check with cotal doctor that every manager answers" },
  ];
}

const withLevel = (finding: LaunchFinding, level: LaunchFinding["level"]): LaunchFinding => ({ ...finding, level });

function requireSignIn(finding: LaunchFinding): LaunchFinding {
  if (finding.about !== "sign-in" || finding.level !== "warning") return finding;
  return { ...finding, level: "error", next: `${finding.next}; to try anyway, run cotal team down first` };
}
