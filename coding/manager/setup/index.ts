/** Prepares a worktree's dependencies, and checks that its tests use its own code. */
import type { CheckRun } from "../../contract/evidence.ts";
import type { ExecResult } from "../../contract/workspace.ts";
import { bundler } from "./bundler.ts";
import { composer } from "./composer.ts";
import { cargo } from "./cargo.ts";
import { digestFiles, trackedFiles } from "../../setup/files.ts";
import { go } from "./go.ts";
import { node } from "./node/index.ts";
import { python } from "./python/index.ts";
import { findReferences } from "./references.ts";
import type { BuildFailure, Setup, Site, Variables } from "../../setup/site.ts";

export { planSingleRun } from "./watch-mode.ts";
export { copyFromCheckout, forgetSetup } from "./run.ts";

const ECOSYSTEMS = [node, python, go, cargo, bundler, composer];
const MAX_LEAKS = 10;

/** Runs the inferred setup. Safe to repeat, also after a kill. */
export async function installDependencies(site: Site): Promise<Setup> {
  const steps: string[] = [];
  const variables: Record<string, string> = {};
  for (const ecosystem of ECOSYSTEMS) {
    const setup = await ecosystem.install(site);
    steps.push(...(setup.steps ?? []));
    Object.assign(variables, setup.variables);
  }
  return { steps, variables };
}

/** Returns the variables that a worktree needs before any setup, whether it is inferred or declared. */
export async function cacheVariables(site: Site): Promise<Variables> {
  const variables: Record<string, string> = {};
  for (const ecosystem of ECOSYSTEMS) Object.assign(variables, await ecosystem.variables(site));
  return variables;
}

/** Changes when the setup must be repeated. */
export const dependencyDigest = (site: Site): string =>
  digestFiles(
    site.path,
    ECOSYSTEMS.flatMap(({ files }) => trackedFiles(site, files)),
  );

/** Rebuilds what the tests load instead of the source. Returns the result of the command that failed, if any. */
export async function buildBeforeCheck(site: Site): Promise<BuildFailure | undefined> {
  for (const ecosystem of ECOSYSTEMS) {
    const failure = await ecosystem.build?.(site);
    if (failure !== undefined) return failure;
  }
  return undefined;
}

/** The sentence is also the output's first line, because a coder is shown only that. */
export function describeBuildFailure({ build, exitCode, stopped }: BuildFailure, output: string): CheckRun {
  const ending = stopped === undefined ? `exited with ${exitCode}` : `was stopped (${stopped})`;
  const reason = `the tests did not run, because the build failed: ${build} ${ending}`;
  return { status: "failed", reason, output: `[${reason}]\n${output}` };
}

export const isBuildFailure = (result: ExecResult): result is BuildFailure => "build" in result;

/** Returns a sentence for each reason why the command may use other code or dependencies than the worktree's. */
export async function findLeaks(site: Site, commandLine: readonly string[]): Promise<string[]> {
  const leaks = findReferences(site, commandLine);
  for (const ecosystem of ECOSYSTEMS) leaks.push(...((await ecosystem.leaks?.(site, commandLine)) ?? []));
  return [...new Set(leaks)].slice(0, MAX_LEAKS);
}
