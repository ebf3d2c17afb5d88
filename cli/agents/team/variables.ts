/**
 * Warns where a team's agents do not get what this shell has exported. An agent's `url` comes from this shell, but all
 * its other variables come from the manager, which has those that it was started with.
 *
 * Invariant: a warning names variables, and never has a value, not even an address.
 */
import { randomBytes } from "node:crypto";
import { MANAGER_CLUSTER } from "../../../shared/agents/contract/manager.ts";
import { httpUrl } from "../../../shared/agents/files/a2a-fields.ts";
import { parsePersona } from "../../../shared/agents/files/persona-file.ts";
import { type Persona, defaultAgentName } from "../../../shared/agents/files/persona.ts";
import type { Team } from "../../../shared/agents/files/team-file.ts";
import { credentialVariables, managerVariables, variableDigest } from "../../../shared/agents/programs/variables.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { unlessFailing } from "../../../shared/core/files.ts";
import { agentVariableAdvice, deploymentOf } from "../../../shared/core/keys/deployment.ts";
import { callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import type { Target } from "../../core/connection/target.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";
import { installedPersona, personaFolder } from "./personas.ts";

type Warning = {
  readonly agent?: string;
  readonly variables: readonly string[];
  readonly message: string;
  readonly next: string;
};

const listOf = (names: readonly string[]): string => new Intl.ListFormat("en-GB").format(names);

/** Call it before the personas are stored. */
export async function warnOfVariables(
  target: Target,
  out: Output,
  { personas, urlVariables }: Pick<Team, "personas" | "urlVariables">,
): Promise<void> {
  // A persona that is stored in the space cannot name variables.
  if (personaFolder(target) === undefined) return;
  const warn = (warning: Warning): void =>
    out.notice(
      { kind: "warning", about: "variables", ...warning },
      `Warning: ${oneLine(warning.message)}\n  next: ${oneLine(warning.next)}`,
    );
  const exported = [...new Set(personas.flatMap(managerVariables))].filter((name) => Boolean(process.env[name]));
  const different = await findDifferent(target, exported).catch((thrown: unknown): string[] => {
    const message = `agents get the manager's ${listOf(exported)}, which could not be compared with this shell's: ${toCotalError(thrown).message}`;
    warn({ variables: exported, message, next: adviceFor(target, exported) });
    return [];
  });
  for (const persona of personas) {
    const agent = defaultAgentName(persona.name);
    const stale = managerVariables(persona).filter((name) => different.includes(name));
    if (stale.length > 0) {
      const message = `${agent} does not get this shell's ${listOf(stale)}, because the manager was started with other values`;
      warn({ agent, variables: stale, message, next: adviceFor(target, stale) });
    }
    const moved = newAddressWarning(target, persona, urlVariables.get(persona.name) ?? []);
    if (moved !== undefined) warn(moved);
  }
}

async function findDifferent(target: Target, names: readonly string[]): Promise<string[]> {
  if (names.length === 0) return [];
  const key = randomBytes(32).toString("hex");
  const variables = names.map((name) => ({ name, digest: variableDigest(key, name, process.env[name] ?? "") }));
  const { different } = await withClient(target, operatorCredentials(target), ({ call }) =>
    callBuiltin(call, MANAGER_CLUSTER, "compare-variables", { key, variables }),
  );
  return different;
}

/** Nothing shows for which server the manager's credential was issued, so this warns even if the shell has the same. */
function newAddressWarning(target: Target, persona: Persona, urlVariables: readonly string[]): Warning | undefined {
  const installed = installedPersona(target, persona.name);
  const earlier = installed === undefined ? undefined : unlessFailing(() => parsePersona(installed, "").persona);
  const [from, to] = [earlier, persona].map((each) => httpUrl(each?.url ?? "")?.origin);
  if (earlier === undefined || from === undefined || to === undefined || from === to) return undefined;
  const kept = credentialVariables(persona).filter((name) => credentialVariables(earlier).includes(name));
  const hasSameFile = persona.bearerTokenFile !== undefined && persona.bearerTokenFile === earlier.bearerTokenFile;
  const credentials = [
    ...kept.map((name) => `the manager's ${name}`),
    ...(hasSameFile ? ["the token in its bearerTokenFile"] : []),
  ];
  if (credentials.length === 0) return undefined;
  const agent = defaultAgentName(persona.name);
  const source = urlVariables.length === 0 ? "" : ` from ${listOf(urlVariables)}`;
  return {
    agent,
    variables: [...urlVariables, ...kept],
    message: `${agent} has a new address${source}, and signs in there with ${listOf(credentials)}, as it did at the old address`,
    next: "if that server needs another credential, name another variable or file for it, and revoke the old one if it has been sent",
  };
}

function adviceFor({ state }: Target, names: readonly string[]): string {
  return deploymentOf(state) === "local"
    ? "to use this shell's values, run cotal down and cotal up in it, and then this command again"
    : agentVariableAdvice(listOf(names));
}
