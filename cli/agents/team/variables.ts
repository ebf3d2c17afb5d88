/**
 * Compares this shell's variables with those that a team's agents get. An agent's `url` comes from this shell or from the
 * file, but all its other variables come from the manager, which has those with which the space was started.
 *
 * Invariants
 * 1. No new or changed agent is started with other values than this shell has, so an old token never goes to a new server.
 * 2. A message names variables, and never has a value, not even an address.
 */
import { randomBytes } from "node:crypto";
import { MANAGER_CLUSTER } from "../../../shared/agents/contract/manager.ts";
import { formatPersona, parsePersona } from "../../../shared/agents/files/persona-file.ts";
import { type Persona, defaultAgentName } from "../../../shared/agents/files/persona.ts";
import type { Team } from "../../../shared/agents/files/team-file.ts";
import {
  URL_VARIABLE_FIELD,
  credentialVariables,
  managerVariables,
  originOf,
  variableDigest,
} from "../../../shared/agents/programs/variables.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { unlessFailing } from "../../../shared/core/files.ts";
import { isLoopback } from "../../../shared/core/http/proxy.ts";
import { agentVariableAdvice, deploymentOf } from "../../../shared/core/keys/deployment.ts";
import { callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { watchRestarts } from "../../../shared/endpoints/client/restart-wait.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import type { Target } from "../../core/connection/target.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";
import { installedPersona, personaFolder, sharedFolder } from "./personas.ts";

const listOf = (names: readonly string[]): string => new Intl.ListFormat("en-GB").format(names);

const refuse = (message: string, next: string): Error =>
  notExecuted(ErrorCode.FailedPrecondition, message, `no agent was changed; ${next}`);

/** Throws for a new or changed persona whose agent would get the wrong values, and warns of any other. Stores nothing. */
export async function checkVariables(target: Target, out: Output, personas: readonly Persona[]): Promise<void> {
  // A persona that is stored in the space cannot name variables.
  if (personaFolder(target) === undefined) return;
  const isChanged = (persona: Persona): boolean => installedPersona(target, persona.name) !== formatPersona(persona);
  const exportedFor = (persona: Persona): string[] => managerVariables(persona).filter((name) => process.env[name]);
  const different = await findDifferent(target, [...new Set(personas.flatMap(exportedFor))]);
  for (const persona of personas) {
    const agent = defaultAgentName(persona.name);
    const variables = managerVariables(persona).filter((name) => different.includes(name));
    if (variables.length > 0) {
      const verb = isChanged(persona) ? "would not" : "does not";
      const message = `${agent} ${verb} get this shell's ${listOf(variables)}, because the space was started with other values`;
      const next = adviceFor(target, persona, variables);
      if (isChanged(persona)) throw refuse(message, next);
      out.notice(
        { kind: "warning", about: "variables", agent, variables, message, next },
        `Warning: ${oneLine(message)}\n  next: ${oneLine(next)}`,
      );
    }
    const unconfirmed = credentialsForNewServer(target, persona).filter((name) => !process.env[name]);
    if (unconfirmed.length === 0) continue;
    throw refuse(
      `${agent} has a new address, and would sign in there with the ${listOf(unconfirmed)} of its old address`,
      `name a new variable for the new server's credential; if it is the same, set ${listOf(unconfirmed)} for this command too`,
    );
  }
}

/**
 * Throws in a Compose application if a model's `url` has fallen back to a laptop's address, where every request would wait
 * until it expires. A loopback address that is given on purpose passes, because a server can share the manager's network.
 */
export function checkModelAddresses(target: Target, { personas, urlVariables }: Team): void {
  if (sharedFolder(target) === undefined) return;
  for (const { name, agent, url = "" } of personas) {
    const unset = urlVariables.get(name)?.find((variable) => !process.env[variable]);
    if (agent !== "model" || unset === undefined || !isLoopback(URL.parse(url)?.hostname ?? "")) continue;
    // deploy/application.yml passes only this variable on.
    const where = unset === "MODEL_URL" ? "cotal/.env" : "the environment of the service team";
    throw refuse(
      `${unset} is not set, so ${defaultAgentName(name)} would look for its model inside its own container`,
      `set ${unset} in ${where} to an address that a container can reach`,
    );
  }
}

async function findDifferent(target: Target, names: readonly string[]): Promise<string[]> {
  if (names.length === 0) return [];
  const key = randomBytes(32).toString("hex");
  const variables = names.map((name) => ({ name, digest: variableDigest(key, name, process.env[name] ?? "") }));
  try {
    const { different } = await withClient(target, operatorCredentials(target), ({ call }) =>
      callBuiltin(watchRestarts(call, [EndpointName.Manager]).waiting(), MANAGER_CLUSTER, "compare-variables", {
        key,
        variables,
      }),
    );
    return different;
  } catch (thrown) {
    const { code, message, next = "run cotal doctor" } = toCotalError(thrown);
    const problem = `cannot compare this shell's ${listOf(names)} with the space's: ${message}`;
    throw notExecuted(code, problem, `no agent was changed; ${next}`);
  }
}

/** The variables with which an A2A agent has signed in at another server than the one that it has now. */
function credentialsForNewServer(target: Target, persona: Persona): string[] {
  const earlier = earlierPersona(target, persona);
  if (earlier === undefined || originOf(earlier) === originOf(persona)) return [];
  return credentialVariables(persona).filter((name) => credentialVariables(earlier).includes(name));
}

function earlierPersona(target: Target, { name }: Persona): Persona | undefined {
  const installed = installedPersona(target, name);
  return installed === undefined ? undefined : unlessFailing(() => parsePersona(installed, "").persona);
}

function adviceFor(target: Target, persona: Persona, names: readonly string[]): string {
  const restart =
    deploymentOf(target.state) === "local"
      ? "to use this shell's values, run cotal down and cotal up in it, and then this command again"
      : agentVariableAdvice(listOf(names));
  // After the restart, the running agent would take the new credential to its old address, unless the manager sees both change.
  const isHeldBack =
    deploymentOf(target.state) === "local" &&
    earlierPersona(target, persona)?.metadata[URL_VARIABLE_FIELD] !== undefined;
  if (isHeldBack || credentialsForNewServer(target, persona).length === 0) return restart;
  return `give the new credential a variable of a new name, so that the old server never gets it; then, ${restart}`;
}
