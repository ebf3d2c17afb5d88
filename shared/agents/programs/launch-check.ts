/** Checks, without starting anything, whether a persona's agent could start and reach its model. */
import { realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Persona, PresetName } from "../files/persona.ts";
import type { LaunchCheck } from "../contract/manager-shapes.ts";
import { toCotalError } from "../../core/contract/errors.ts";
import { checkLaunch, checkRestrictions, isClaudeAlias } from "./find.ts";
import { agentEnvironment, readSettings } from "./environment.ts";
import { PRESETS } from "./presets.ts";
import { cannotLimitReading, needsReadLimits } from "./presets/preset.ts";
import { PROGRAMS, type Program, installCommand } from "./programs.ts";
import { type FindPersona, type FoundPersona, resolveFallbacks, withFallback } from "./fallback.ts";
import { SIGN_IN_CHECKS, type SignIn } from "./sign-in.ts";
import { sandboxOf } from "../sandbox/settings.ts";
import { requireBubblewrap } from "../sandbox/bubblewrap.ts";

export type LaunchFinding = LaunchCheck["findings"][number];

/** The `about` of an error that is in the persona, and not in the environment. */
export const RESTRICTION_FINDING = "restriction";

export type LaunchHost = {
  readonly env: NodeJS.ProcessEnv;
  /** Whether agents run as other users, who do not have the logins in the manager's home. */
  readonly hasOwnHome?: boolean;
  readonly platform?: NodeJS.Platform;
};

/** Where a persona is stored, and how to find the personas that it can fall back to. */
export type Origin = Omit<FoundPersona, "persona"> & { readonly find: FindPersona };

/**
 * Messages do not name the persona, so that equal findings can be grouped. `findCwd` may throw. With `origin`, its
 * fallbacks are checked too.
 */
export function checkPersona(persona: Persona, findCwd: () => string, host: LaunchHost, origin?: Origin): LaunchCheck {
  let about = "launch";
  try {
    const cwd = findCwd();
    about = RESTRICTION_FINDING;
    checkRestrictions(persona, cwd, host.env);
    about = "launch";
    const { preset, file } = checkLaunch(persona, cwd, host.env);
    if (sandboxOf(persona) !== undefined) requireBubblewrap(host);
    if (needsReadLimits(persona) && host.hasOwnHome !== true && sandboxOf(persona) === undefined) {
      const env = agentEnvironment(persona, preset, host.env, false);
      const problem = PRESETS[preset].limitsProblem?.({ env, file });
      if (problem !== undefined) throw cannotLimitReading(persona, problem);
    }
    const program = PROGRAMS[preset];
    const ofFallbacks = origin === undefined ? [] : fallbackFindings({ ...persona, agent: preset }, cwd, host, origin);
    if (program === undefined) return { agent: preset, findings: ofFallbacks };
    const findings = [
      ...(persona.command === undefined ? versionFindings(program, file) : []),
      ...modelFindings(persona, preset),
      ...signInFindings(program, findSignIn(persona, preset, cwd, host)),
      ...ofFallbacks,
    ];
    return { agent: preset, findings };
  } catch (thrown) {
    const { message, next = "check the persona" } = toCotalError(thrown);
    const cause = message.replace(`cannot start ${persona.name}: `, "");
    return { findings: [{ level: "error", about, message: cause, next }] };
  }
}

function fallbackFindings(persona: Persona, cwd: string, host: LaunchHost, origin: Origin): LaunchFinding[] {
  const presetOf = (next: Persona): PresetName => checkLaunch(next, cwd, host.env).preset;
  const { fallbacks, problems } = resolveFallbacks({ ...origin, persona }, origin.find, presetOf);
  const next = "correct or remove fallback; until then, the agent pauses when its quota ends";
  return [
    ...problems.map((message): LaunchFinding => ({ level: "warning", about: "fallback", message, next })),
    ...fallbacks.flatMap(({ name, persona: fallback }) =>
      checkPersona(withFallback(persona, fallback), () => cwd, host).findings.map((finding) => ({
        level: finding.level,
        about: `fallback ${finding.about}`,
        message: `its fallback ${name}: ${finding.message}`,
        next: finding.next,
      })),
    ),
  ];
}

function versionFindings(program: Program, file: string): LaunchFinding[] {
  const version = packageVersion(dirname(realpathSync(file)), program.package);
  if (version === program.version) return [];
  const next = `install the tested version with ${installCommand(program).join(" ")}`;
  if (version === undefined) {
    const message = `the version of ${program.program} was not checked, because it is not a link to an npm package`;
    return [{ level: "note", about: "version", message, next }];
  }
  // Older versions are known to behave differently. Newer ones appear every few days, and usually work.
  const isOlder = version.localeCompare(program.version, "en", { numeric: true }) < 0;
  const message = `${program.program} is version ${version}, but Cotal is tested with ${program.version}`;
  return [{ level: isOlder ? "warning" : "note", about: "version", message, next }];
}

/** Reads the manifest instead of running the program, which can take seconds. */
function packageVersion(directory: string, name: string): string | undefined {
  const manifest = readSettings(join(directory, "package.json"));
  if (manifest["name"] === name && typeof manifest["version"] === "string") return manifest["version"];
  return dirname(directory) === directory ? undefined : packageVersion(dirname(directory), name);
}

function modelFindings({ model }: Persona, preset: PresetName): LaunchFinding[] {
  if (preset === "claude" || !isClaudeAlias(model)) return [];
  const message = `${model} is Claude Code's name for a model, but the agent is ${preset}`;
  return [{ level: "warning", about: "model", message, next: "change or remove model, or set agent: claude" }];
}

function findSignIn(persona: Persona, preset: PresetName, cwd: string, host: LaunchHost): SignIn {
  const { hasOwnHome = false, platform = process.platform } = host;
  const env = agentEnvironment(persona, preset, host.env, hasOwnHome);
  const signIn = SIGN_IN_CHECKS[preset]?.({ env: hasOwnHome ? { ...env, HOME: undefined } : env, cwd, platform });
  if (signIn !== "missing") return signIn ?? "found";
  const hasOwnWay = (persona.command ?? persona.launchOptions) !== undefined || persona.env?.some(isKeyName) === true;
  return hasOwnWay ? { unknown: "the persona's command, options or variables may provide it" } : "missing";
}

const isKeyName = (name: string): boolean => /KEY|TOKEN|CREDENTIAL/i.test(name);

function signInFindings({ program, signIn: next }: Program, signIn: SignIn): LaunchFinding[] {
  if (signIn === "found") return [];
  if (signIn === "missing") {
    return [{ level: "warning", about: "sign-in", message: `${program} has no API key and no stored login`, next }];
  }
  const message = `the sign-in of ${program} was not checked: ${signIn.unknown}`;
  return [{ level: "note", about: "sign-in", message, next: `if the agent cannot sign in, ${next}` }];
}

/** Merges equal findings, and starts each message with the names that it applies to. */
export function groupFindings(named: readonly (readonly [string, readonly LaunchFinding[]])[]): LaunchFinding[] {
  const groups = new Map<string, { finding: LaunchFinding; names: Set<string> }>();
  for (const [name, findings] of named) {
    for (const finding of findings) {
      const group = groups.get(finding.message) ?? { finding, names: new Set() };
      groups.set(finding.message, group);
      group.names.add(name);
    }
  }
  return [...groups.values()].map(({ finding: { level, about, message, next }, names }) => ({
    level,
    about,
    message: `${[...names].join(", ")}: ${message}`,
    next,
  }));
}
