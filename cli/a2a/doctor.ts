/** Finds publications that nothing serves, whose agent, role or callers do not exist, or whose callers lack a capability. */
import { webhookPaths } from "../../launcher/stack/notifier.ts";
import { ErrorCode, isUnreachable, toCotalError } from "../../shared/core/contract/errors.ts";
import { deploysDaemon } from "../../shared/core/keys/deployment.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { CapabilityName } from "../../shared/endpoints/contract/wire/capabilities.ts";
import type { PublicActor } from "../../shared/identity/contract/shapes.ts";
import type { Finding } from "../../shared/spaces/contract/provisioner-shapes.ts";
import { type CommandClient, operatorCredentials, withClient } from "../core/connection/operator.ts";
import type { Target } from "../core/connection/target.ts";
import type { Publication } from "../../shared/a2a/contract/publications.ts";
import { listActiveActors } from "../identity/list-actors.ts";
import { isLaunched } from "../spaces/doctor/silent-daemons.ts";
import { isHeld } from "../webhooks/files.ts";
import { type Located, readAllPublications } from "./publications.ts";
import { askServer, launcherStartsServer } from "./server-status.ts";

type Problem = { readonly message: string; readonly next: string };

export const PUBLICATIONS_CHECK = "publications";

/** The launcher may just be starting the server. */
const START_MS = 10_000;

/** By `owner.actor`. */
type Actors = ReadonlyMap<string, PublicActor>;

/** Needs the operator's credential. Returns `undefined` if nothing is published, and no server is expected either. */
export function publicationFindings(target: Target): Promise<Finding[] | undefined> {
  return withClient(target, operatorCredentials(target), async (client) => {
    const { located, hasStore } = await readWhatCanBeRead(target, client);
    const stored = located.filter(({ storedIn }) => storedIn === "space").map(({ publication }) => publication.name);
    const expectsServer = stored.length > 0 || (hasStore && deploysDaemon("a2a", target.state));
    if (located.length === 0 && !expectsServer) return undefined;
    const publications = located.map(({ publication }) => publication);
    return [
      ...(expectsServer ? await serverFindings(target, client, stored) : []),
      ...shadowFindings(located, stored),
      ...(await providerFindings(target, client, publications)),
      ...(await mistakesIn(client, publications)),
    ];
  });
}

/** The warnings about one publication. Needs the operator's credential. */
export function mistakesOf(target: Target, name: string): Promise<Finding[]> {
  return withClient(target, operatorCredentials(target), async (client) => {
    const { located } = await readWhatCanBeRead(target, client);
    const publications = located.map(({ publication }) => publication);
    const own = publications.filter((each) => each.name === name);
    return [...(await providerFindings(target, client, own)), ...(await mistakesIn(client, publications, name))];
  });
}

/** Another check reports a silent delivery service. */
async function readWhatCanBeRead(
  target: Target,
  { call }: CommandClient,
): Promise<{ located: Located[]; hasStore: boolean }> {
  try {
    return { located: await readAllPublications(target, call), hasStore: true };
  } catch (thrown) {
    if (!isUnreachable(thrown)) throw thrown;
    return { located: await readAllPublications(target), hasStore: false };
  }
}

async function serverFindings(target: Target, { call }: CommandClient, names: readonly string[]): Promise<Finding[]> {
  try {
    // All publications of a space depend on the same things, so one stands for the others.
    await askServer(target, call, names[0], isLaunched(target) ? START_MS : 0);
    return [];
  } catch (thrown) {
    const { code, message, next = "run cotal doctor again" } = toCotalError(thrown);
    const usesListener = launcherStartsServer(target) === false && isHeld(webhookPaths(target).listenerLock);
    if (usesListener || code === ErrorCode.PermissionDenied) return [];
    const consequence = names.length === 0 ? "" : `, so it does not serve ${names.join(", ")}`;
    return [{ check: PUBLICATIONS_CHECK, level: "error", message: message + consequence, next }];
  }
}

async function providerFindings(
  target: Target,
  { call }: CommandClient,
  publications: readonly Publication[],
): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const { name } of publications.filter(({ people }) => people?.provider !== undefined)) {
    // `serverFindings` reports a server that does not answer.
    const problem = (await askServer(target, call, name).catch(() => undefined))?.providerProblem;
    if (problem === undefined) continue;
    const next = "compare the issuer with the claim iss of a token, and let the A2A server reach it";
    findings.push({
      check: PUBLICATIONS_CHECK,
      level: "error",
      message: `nobody can sign in to ${name}: ${problem}`,
      next,
    });
  }
  return findings;
}

const shadowFindings = (located: readonly Located[], stored: readonly string[]): Finding[] =>
  located
    .filter(({ storedIn, publication }) => storedIn === "state-directory" && stored.includes(publication.name))
    .map(({ publication: { name } }) => ({
      check: PUBLICATIONS_CHECK,
      level: "warning",
      message: `${name} is both in the space and in this state directory, so the A2A server and the triggers' listener may serve different things`,
      next: "publish it again without --local, which removes the file",
    }));

/** Checks the publication `only`, or all. */
async function mistakesIn(
  client: CommandClient,
  publications: readonly Publication[],
  only?: string,
): Promise<Finding[]> {
  if (publications.length === 0) return [];
  const isChecked = (name: string): boolean => only === undefined || name === only;
  const actors = new Map((await listActiveActors(client)).map((actor) => [dotForm(actor), actor]));
  const problems = publications
    .filter(({ name }) => isChecked(name))
    .flatMap((publication) => actorProblems(publication, actors));
  return problems.map((problem): Finding => ({ check: PUBLICATIONS_CHECK, level: "warning", ...problem }));
}

function actorProblems({ name, to, callers }: Publication, actors: Actors): Problem[] {
  return [recipientProblem(to, actors), ...callers.map((caller) => callerProblem(to, caller, actors))]
    .filter((problem) => problem !== undefined)
    .map(({ message, next }) => ({ message: `${name}: ${message}`, next }));
}

function recipientProblem(to: Publication["to"], actors: Actors): Problem | undefined {
  const next = "start such an agent, or publish again with a name from cotal who";
  if ("agent" in to && !actors.has(to.agent)) return { message: `there is no agent ${to.agent}, so calls fail`, next };
  if ("role" in to && ![...actors.values()].some(({ role }) => role === to.role))
    return { message: `nobody has the role ${to.role}, so requests wait`, next };
  return undefined;
}

function callerProblem(to: Publication["to"], caller: string, actors: Actors): Problem | undefined {
  const actor = actors.get(caller);
  const next = "give it a secret with cotal actor secret --a2a-only, or publish again without it";
  if (actor === undefined) return { message: `the caller ${caller} does not exist, or is revoked`, next };
  if ((actor.secretExpiresAt ?? Infinity) <= Date.now())
    return { message: `the secret of the caller ${caller} has expired`, next };
  if (!("start" in to)) return undefined;
  const needed = to.checkpoints.length > 0 ? [CapabilityName.Run, CapabilityName.Approve] : [CapabilityName.Run];
  const missing = needed.filter((capability) => !actor.capabilities.includes(capability));
  if (missing.length === 0) return undefined;
  return {
    message: `the caller ${caller} needs --capability ${missing.join(",")} for this workflow`,
    next: "add that to its permissions with cotal actor grant",
  };
}
