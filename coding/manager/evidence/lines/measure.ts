/**
 * Measures which changed lines run during a check.
 *
 * Invariants
 * 1. A line ran only if each statement and branch on it was seen to start, as far as its recorder shows branches.
 * 2. A line is not run only if a measured process had its file, and nothing suggests that another process ran it.
 * 3. Nothing in the checkout is edited, and the project's own coverage gets the data that it would get otherwise.
 * 4. A measurement that fails is reported as a problem, and never changes the result of the check.
 */
import { delimiter, join } from "node:path";
import type { TeamCommand } from "../../../../shared/agents/files/team-commands.ts";
import { printable } from "../../../contract/printable.ts";
import type { Variables } from "../../../setup/site.ts";
import { scratchOf } from "../../../../shared/agents/programs/worktree-folder.ts";
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import type { Copy } from "../../processes/sandboxes.ts";
import { workspaceEnvironment } from "../../processes/environment.ts";
import { changedLineParser } from "../../processes/git-patch.ts";
import { unlessGitFails } from "../../processes/git.ts";
import { type Producer, forEachLine } from "../../processes/stream-text.ts";
import { type Tools, commandDirectory } from "../../worktrees/checkouts.ts";
import { worktreeEnvironment } from "../../worktrees/environment.ts";
import type { Language } from "../observe/file-kinds.ts";
import type { Plan } from "../observe/plan.ts";
import { type Events, readEvents } from "./events.ts";
import { recordGo } from "./go.ts";
import { recordJavaScript } from "./javascript/record.ts";
import { wasReached } from "./line-states.ts";
import { recordPython } from "./python.ts";
import {
  type LineTarget,
  type LinesByFile,
  type Recorder,
  type Recording,
  contentOf,
  inLanguage,
} from "./recording.ts";
import { type Reported, expectReports } from "./reports.ts";

/** Files past these limits are not measured. */
const MAX_FILES = 300;
const MAX_LINES_PER_FILE = 5000;
/** `--text` also shows the lines of a file that `.gitattributes` calls binary. */
const GIT_PATCH = ["diff-tree", "-r", "--patch", "--text", "--unified=0", "--find-renames"];

export type Measurement = {
  readonly files: LinesByFile;
  /** The files that a measured process compiled in order to run them, or in which a line ran. */
  readonly loaded: ReadonlySet<string>;
  /** The changed files that no process loaded, although the check's processes in their language were measured. */
  readonly notLoaded: ReadonlySet<string>;
  /** The files whose data comes from a report that does not show branches. */
  readonly withoutBranches: readonly string[];
  /** The languages for which the check got variables or wrappers. */
  readonly languages: ReadonlySet<Language>;
  readonly problems: readonly string[];
};

export const failedMeasurement = (problem: string): Measurement => ({
  files: new Map(),
  loaded: new Set(),
  notLoaded: new Set(),
  withoutBranches: [],
  languages: new Set(),
  problems: [problem],
});

/** Lists the changed lines from `base` to the plan's commit. Returns nothing if the patch is too large to read. */
export async function planLines({ project, source, watch }: Plan, base: string): Promise<LineTarget | undefined> {
  const { git, repository, commit } = project;
  const paths = source.filter((path) => project.kinds.get(path) === "source").slice(0, MAX_FILES);
  const changedLines = new Map(paths.map((path): [string, number[]] => [path, []]));
  const patch: Producer = (stream) => git.run(repository, [...GIT_PATCH, base, commit, "--"], stream);
  const parse = changedLineParser(paths);
  const addLine = (text: string): void => {
    const { path = "", line = 0, isAdded = false } = parse(text) ?? {};
    const count = isAdded ? changedLines.get(path)?.push(line) : undefined;
    if (count !== undefined && count > MAX_LINES_PER_FILE) changedLines.delete(path);
  };
  const target = { project, changedLines, watched: watch.files };
  return paths.length === 0 ? target : forEachLine(patch, addLine).then(() => target, unlessGitFails);
}

type Measured<T> = { readonly result: T; readonly measurement?: Measurement };

/** `run` must give the command the variables. */
export async function measureLines<T>(
  tools: Tools,
  checkout: Copy,
  { command, target }: { readonly command: TeamCommand; readonly target: LineTarget | undefined },
  run: (variables: Variables) => Promise<T>,
): Promise<Measured<T>> {
  if (target === undefined) return { result: await run({}) };
  const { git } = tools;
  const folder = join(scratchOf(checkout.path), "lines");
  const environment = worktreeEnvironment(workspaceEnvironment(tools.variables, command.env ?? []), checkout);
  const recording: Recording = { ...target, git, checkout, folder, environment };
  const reports = typeof command.coverage === "object" ? command.coverage : [];
  const readReports = expectReports(recording, commandDirectory(tools, checkout), reports);

  const recorders: Recorder[] = [];
  const collect = async () => collectData(recording, recorders, await readReports());

  try {
    const failure = await startRecorders(recording, recorders).catch(asFailedMeasurement);
    const result = await run(failure === undefined ? variablesOf(recorders) : {});
    const measurement = failure ?? (await collect().catch(asFailedMeasurement));
    const languages = new Set(failure === undefined ? recorders.map(({ language }) => language) : []);
    return { result, measurement: { ...measurement, languages } };
  } finally {
    for (const { stop } of recorders) await stop?.().catch(unlessGitFails);
  }
}

/** A recorder's data replaces that of a report. */
async function collectData(
  recording: Recording,
  recorders: readonly Recorder[],
  reported: Reported,
): Promise<Omit<Measurement, "languages">> {
  const events = await readEvents(contentOf(recording, join(recording.folder, "events")));
  const files = new Map(reported.files);
  for (const recorder of recorders) for (const [path, lines] of await recorder.collect(events)) files.set(path, lines);

  const reached = [...files].filter(([, lines]) => [...lines.values()].some(wasReached)).map(([path]) => path);
  return {
    files,
    loaded: new Set([...events.loaded, ...reached]),
    notLoaded: new Set(recorders.flatMap((recorder) => filesNotLoaded(recording, recorder, events))),
    withoutBranches: reported.withoutBranches.filter((path) => files.get(path) === reported.files.get(path)),
    problems: reported.problems,
  };
}

/** Only a recorder that saw another file being loaded is known to work with this project's tests. */
function filesNotLoaded({ changedLines }: Recording, { language }: Recorder, events: Events): string[] {
  if (events.unobserved.has(language) || inLanguage(language, events.loaded).length === 0) return [];
  return inLanguage(language, changedLines.keys()).filter((path) => !events.loaded.has(path));
}

/** The folder stays after the check, because a process that outlives the check may start another. */
async function startRecorders(recording: Recording, recorders: Recorder[]): Promise<undefined> {
  const { git, checkout, folder } = recording;
  await git.program(checkout.path, ["rm", "-rf", folder], { isReadOnly: true });
  for (const start of [recordJavaScript, recordPython, recordGo]) {
    const recorder = await start(recording);
    if (recorder !== undefined) recorders.push(recorder);
  }
}

function asFailedMeasurement(thrown: unknown): Measurement {
  return failedMeasurement(printable(toCotalError(thrown).message, 300));
}

function variablesOf(recorders: readonly Recorder[]): Variables {
  const all = Object.fromEntries(recorders.flatMap(({ variables }) => Object.entries(variables)));
  const directories = recorders.flatMap(({ variables }) => variables["PATH"] ?? []);
  return directories.length === 0 ? all : { ...all, PATH: directories.join(delimiter) };
}
