/**
 * Finds the test commands of a project's CI that its checks do not run. It reads the commit from Git and runs nothing.
 *
 * Invariant: a command is named unless the project's files show that a check runs its tests.
 */
import { basename, dirname } from "node:path";
import type { TeamCommand } from "../../../../shared/agents/files/team-commands.ts";
import type { TestEvidence } from "../../../contract/evidence.ts";
import { upwards } from "../../../setup/files.ts";
import { MAX_CI_FILE_BYTES, ciFiles, scriptsOfCiFile } from "../../../setup/project-scripts.ts";
import { commandsIn, inDirectory, testToolOf } from "../../../setup/shell-commands.ts";
import { keepStart } from "../../../../shared/core/contract/shorten.ts";
import { type Revision, readFile } from "../observe/project.ts";
import { type Call, type ReadFile, followCalls } from "./calls.ts";
import { runsSameTests } from "./same-tests.ts";

const MAX_LISTED = 20;
const MAX_COMMAND_CHARACTERS = 200;

/** `directory` is where in the repository the `checks` run. */
export async function findAlsoInCi(
  revision: Revision,
  checks: readonly TeamCommand[],
  directory: string,
): Promise<TestEvidence["alsoInCi"]> {
  const files = await revision.git.regularFiles(revision.repository, revision.commit);
  const paths = new Set(files.filter(({ bytes }) => bytes <= MAX_CI_FILE_BYTES).map(({ path }) => path));
  const texts = new Map<string, string>();
  const read: ReadFile = async (path) => {
    if (paths.has(path) && !texts.has(path)) texts.set(path, await readFile(revision, path));
    return texts.get(path) ?? "";
  };
  const hidden = [...paths].filter((path) => path.startsWith("."));
  const namesIn = (folder: string): string[] =>
    hidden.filter((path) => dirname(path) === folder).map((path) => basename(path));
  const sources = ciFiles(namesIn).filter((path) => paths.has(path));
  return sources.length === 0 ? undefined : compareWithCi(read, sources, checks, directory);
}

/** `sources` are the paths of the CI files. */
export async function compareWithCi(
  read: ReadFile,
  sources: readonly string[],
  checks: readonly Pick<TeamCommand, "command">[],
  directory: string,
): Promise<TestEvidence["alsoInCi"]> {
  const ran: Call[] = [];
  for (const { command } of checks) ran.push(...withInner(await followCalls(read, { words: command, directory })));
  // The rest of the repository belongs to other projects.
  const isOfProject = (path: string): boolean => upwards(path).includes(directory) || upwards(directory).includes(path);

  const found = new Map<string, string>();
  for (const source of sources) {
    const scripts = scriptsOfCiFile(source, await read(source));
    for (const command of scripts.flatMap(({ script, directory: start }) => commandsIn(script, start))) {
      const text = keepStart(inDirectory(command.directory, command.text), MAX_COMMAND_CHARACTERS, "…");
      if (found.size === MAX_LISTED || found.has(text) || !isOfProject(command.directory)) continue;
      const call = await followCalls(read, command);
      if (hasTests(call) && !(await isRun(read, call, ran))) found.set(text, source);
    }
  }
  return found.size === 0 ? undefined : [...found].map(([command, source]) => ({ command, source }));
}

const withInner = (call: Call): Call[] => [call, ...call.inner.flatMap(withInner)];

const hasTests = (call: Call): boolean => withInner(call).some((each) => testToolOf(each) !== undefined);

async function isRun(read: ReadFile, call: Call, ran: readonly Call[]): Promise<boolean> {
  for (const other of ran) if (await runsSameTests(read, other, call)) return true;
  // A script may also build or lint. If none of its commands is a known runner, any of them may be the test.
  const tests = call.inner.filter(hasTests);
  const needed = tests.length > 0 ? tests : call.inner;
  for (const inner of needed) if (!(await isRun(read, inner, ran))) return false;
  return needed.length > 0;
}
