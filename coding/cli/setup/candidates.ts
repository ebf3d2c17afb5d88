/** Collects the commands that might set up and test a project, from everything in it that names some. */
import { join, relative } from "node:path";
import { upwards } from "../../setup/files.ts";
import { type ProjectScript, projectScripts } from "../../setup/project-scripts.ts";
import { type ShellCommand, commandsIn, inDirectory, isSetupCommand, testToolOf } from "../../setup/shell-commands.ts";
import { taskRunnerTests } from "../../setup/task-runners.ts";
import { isWithin } from "../../../shared/core/paths.ts";
import { type ManifestTests, manifestTests } from "./manifest-tests.ts";
import { packageAt } from "./package.ts";
import { testsInSubfolders } from "./subfolders.ts";

/** `command` runs in the project's root. `source` is the file that suggested it. */
export type Candidate = { readonly command: string; readonly source: string };

export type Candidates = {
  /** The package that they test, relative to the project. It is "" for the whole project. */
  readonly packagePath: string;
  /** Runs if nobody can be asked. It is from a manifest or a task runner, because CI's commands may need CI's machine. */
  readonly usualCheck: string | undefined;
  readonly checks: readonly Candidate[];
  readonly setups: readonly Candidate[];
  /** Whether they name different kinds of tests, such as `npm test` and `pytest`, or the tests of several packages. */
  readonly disagree: boolean;
};

/** Each must have a key of its own in the question. */
const MAX_CANDIDATES = 9;
/** The tools that build and test whatever a hand-written task of the same project may leave out. */
const BUILD_SYSTEMS = new Set(["cmake", "meson"]);

/** `directory` is where the user is. If that is in one of the project's packages, the commands test that package. */
export function findCandidates(project: string, directory = project, shell = process.env): Candidates {
  const { packagePath, usual } = nearestPackage(project, directory, shell);
  const below = packagePath === "" ? testsInSubfolders(project, usual, shell) : [];
  // Each package is a kind of tests of its own.
  const ofPackages = below.map(({ path, tests }) => ({
    ...fromRoot(project, path, tests),
    tool: `${tests.tool} ${path}`,
  }));
  const inferred = [...usual, ...ofPackages];
  const scripts = projectScripts(project);
  const named = commandsOf(scripts).filter((each) => packagePath === "" || each.directory === packagePath);
  const namedChecks = named.flatMap(({ command, ...candidate }) => {
    const tool = testToolOf(command);
    // `make test` in CI runs whatever the Makefile's task does.
    const ownTool = inferred.find((each) => each.command === candidate.text)?.tool ?? tool;
    return ownTool === undefined ? [] : { command: candidate.text, source: candidate.source, tool: ownTool };
  });
  const checks = [...inferred, ...namedChecks];
  const setups = named.filter(({ command }) => isSetupCommand(command));
  return {
    packagePath,
    usualCheck: usual[0]?.command,
    checks: shortlist(checks),
    setups: shortlist(setups.map(({ text, source }) => ({ command: text, source }))),
    disagree: new Set(checks.map(({ tool }) => tool)).size > 1,
  };
}

function nearestPackage(
  project: string,
  directory: string,
  shell: NodeJS.ProcessEnv,
): { packagePath: string; usual: ManifestTests[] } {
  const inside = isWithin(project, directory) ? upwards(relative(project, directory) || ".") : ["."];
  for (const path of inside.filter((each) => each !== ".")) {
    const tests = manifestTests(packageAt(join(project, path), shell), false);
    if (tests.length > 0) return { packagePath: path, usual: tests.map((each) => fromRoot(project, path, each)) };
  }
  const tests = inOrderOfPreference(manifestTests(packageAt(project, shell), true), taskRunnerTests(project));
  return { packagePath: "", usual: tests.map((each) => fromRoot(project, "", each)) };
}

/** A project's own task comes before a language's standard command, because it usually adds what the tests need. */
function inOrderOfPreference(manifests: readonly ManifestTests[], tasks: readonly ManifestTests[]): ManifestTests[] {
  const isBeforeTasks = ({ tool }: ManifestTests, index: number): boolean =>
    ["ruby", "php", "node"].includes(tool) || (index === 0 && BUILD_SYSTEMS.has(tool));
  const first = manifests.filter(isBeforeTasks);
  const make = tasks.filter(({ command }) => command === "make test");
  // Every machine has Make, but `just` and `task` may be missing.
  return [...new Set([...first, ...make, ...manifests, ...tasks])];
}

function fromRoot(project: string, packagePath: string, tests: ManifestTests): ManifestTests {
  const directory = tests.directory === undefined ? packagePath : relative(project, tests.directory);
  return { tool: tests.tool, source: join(packagePath, tests.source), command: inDirectory(directory, tests.command) };
}

type NamedCommand = { command: ShellCommand; text: string; source: string; directory: string };

/** Leaves out what cannot run as it is written: a command with one of CI's variables, or with a placeholder. */
function commandsOf(scripts: readonly ProjectScript[]): NamedCommand[] {
  return scripts.flatMap(({ source, script, directory: start }) =>
    commandsIn(script, start).flatMap((command) => {
      const { directory, text } = command;
      return /[$<]/.test(directory + text) ? [] : { command, text: inDirectory(directory, text), source, directory };
    }),
  );
}

/** Removes repeats, and keeps the first of each kind of tests before any variants, so that every kind is offered. */
function shortlist(all: readonly (Candidate & { readonly tool?: string })[]): Candidate[] {
  const different = all.filter(({ command }, index) => all.findIndex((each) => each.command === command) === index);
  const firstOfKind = different.filter(
    ({ tool }, index) => different.findIndex((each) => each.tool === tool) === index,
  );
  return [...new Set([...firstOfKind, ...different])]
    .slice(0, MAX_CANDIDATES)
    .map(({ command, source }) => ({ command, source }));
}
