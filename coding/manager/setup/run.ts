/** The writes that all kinds of setup share. They go through `Site.run`, so that they have only an agent's rights. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { ExecResult } from "../../contract/workspace.ts";
import { nodeProgram } from "../../../shared/core/node-program.ts";
import { keepEnd, keepStart } from "../../../shared/core/contract/shorten.ts";
import { isWithin } from "../../../shared/core/paths.ts";
import { shellScript } from "../../../shared/core/scripts.ts";
import type { CopyRequest } from "../../../services/manager/runner/copy/main.ts";
import { runnerProgram } from "../../../shared/agents/programs/manager-programs.ts";
import { readText, withoutFinalSlash } from "../../setup/files.ts";
import type { BuildFailure, RunOptions, Site } from "../../setup/site.ts";
import { SetupError } from "../waits/registry.ts";

const QUOTED_CHARACTERS = 1200;
const MAX_RECORD_BYTES = 4096;
/** On macOS, Node's `COPYFILE_FICLONE` copies every byte. `-c` uses clonefile(2), and `-p` keeps times and modes. */
const CLONE_COMMAND = process.platform === "darwin" ? ["/bin/cp", "-c", "-R", "-p"] : undefined;

export const DECLARE_SETUP = "declare the command setup in cotal.yaml";

export function requireSuccess(result: ExecResult, what: string, next: string): ExecResult {
  if (result.ok) return result;
  const output = keepEnd(`${result.stdout}\n${result.stderr}`.trim(), QUOTED_CHARACTERS);
  const reason = result.stopped ?? `exit code ${result.exitCode}`;
  const message = `cannot prepare the worktree: ${what} failed (${reason})\n${output}`;
  throw new SetupError(message, next, result);
}

/** Runs one command of the build before the tests. Returns nothing if it succeeds. */
export async function runBuild(
  site: Site,
  command: readonly string[],
  options?: RunOptions,
  label = command.join(" "),
): Promise<BuildFailure | undefined> {
  const result = await site.run(command, options);
  return result.ok ? undefined : { ...result, build: label };
}

export const tryCopy = (site: Site, request: CopyRequest, options?: RunOptions): Promise<ExecResult> =>
  site.run([nodeProgram(), runnerProgram("copy/main")], {
    ...options,
    input: JSON.stringify({ ...request, cloneWith: CLONE_COMMAND } satisfies CopyRequest),
    variables: { NODE_OPTIONS: "" },
  });

export async function copy(site: Site, request: CopyRequest): Promise<void> {
  if (request.paths.length === 0) return;
  const next = "check that the files are readable and that the disk has room";
  requireSuccess(await tryCopy(site, request), `copying files from ${request.from}`, next);
}

/** Copies ignored files or directories, given from the root, into the worktree. */
export const copyFromCheckout = (site: Site, paths: readonly string[]): Promise<void> =>
  copy(site, { from: site.repository, to: site.path, paths });

/** Runs a command that only writes files, from the root of the worktree. */
export async function changeFiles(site: Site, command: readonly string[], input = ""): Promise<void> {
  requireSuccess(await site.run(command, { cwd: site.path, input }), "writing files", "check that the disk has room");
}

export const removePaths = (site: Site, paths: readonly string[]): Promise<void> =>
  changeFiles(site, ["rm", "-rf", "--", ...paths]);

export const writeFile = (site: Site, path: string, text: string): Promise<void> =>
  changeFiles(site, shellScript("coding/manager/setup/scripts/write-file.sh", path), text);

/** Makes Git ignore those of the directories that exist, even if the project does not. */
export const ignoreDirectories = (site: Site, paths: readonly string[]): Promise<void> =>
  changeFiles(site, shellScript("coding/manager/setup/scripts/ignore-directories.sh", ...paths));

/** Runs `work`, which must start from nothing, unless its last run was complete, had this `key` and is not lost. */
export async function once(
  site: Site,
  name: string,
  key: string,
  work: () => Promise<string[]>,
  isLost = false,
): Promise<string[]> {
  const file = `${name}.done`;
  const [last, ...lastSteps] = readText(site.scratch, file, MAX_RECORD_BYTES).split("\n");
  if (last === key && !isLost) return lastSteps;
  if (last !== "") await removePaths(site, [join(site.scratch, file)]);
  const steps = await work();
  await writeFile(site, join(site.scratch, file), [key, ...steps].join("\n"));
  return steps;
}

/** Returns those of the paths that Git ignores in the worktree. That of a missing directory must end with a slash. */
export async function ignoredAmong(site: Site, paths: readonly string[]): Promise<string[]> {
  if (paths.length === 0) return [];
  const input = paths.map((path) => `${path}\0`).join("");
  const { stdout } = await site.run(["git", "check-ignore", "-z", "--stdin"], { cwd: site.path, input });
  return stdout.split("\0").filter((path) => paths.includes(path));
}

/** Copies those of the paths that the checkout has and Git ignores, the first time only. Returns the step. */
export async function copyIgnored(site: Site, name: string, paths: readonly string[]): Promise<string[]> {
  const tracked = new Set(site.tracked);
  const present = paths.filter((path) => !tracked.has(path) && existsSync(join(site.repository, path)));
  if (present.length === 0) return [];
  return once(site, name, "copied", async () => {
    const ignored = await ignoredAmong(site, present);
    await copyFromCheckout(site, ignored);
    return ignored.length === 0 ? [] : [`Copied ${keepStart(ignored.join(", "), 200)} from your checkout`];
  });
}

/**
 * Copies those of the paths that the checkout has and in which Git tracks nothing, the first time only. In the files
 * that match `rewrite`, the checkout's path becomes the worktree's. Returns the step.
 */
export async function copyUntracked(
  site: Site,
  name: string,
  paths: readonly string[],
  rewrite?: string,
): Promise<string[]> {
  const isTracked = (path: string): boolean => site.tracked.some((file) => isWithin(join("/", path), join("/", file)));
  const present = [...new Set(paths.map(withoutFinalSlash))].filter(
    (path) =>
      isWithin(site.repository, join(site.repository, path)) &&
      !isTracked(path) &&
      existsSync(join(site.repository, path)),
  );
  if (present.length === 0) return [];
  return once(site, name, "copied", async () => {
    await copy(site, {
      from: site.repository,
      to: site.path,
      paths: present,
      replaces: true,
      ...(rewrite && { rewrite }),
    });
    return [`Copied ${keepStart(present.join(", "), 200, "…")} from your checkout`];
  });
}

/** Makes each `once` run again. */
export const forgetSetup = (site: Site): Promise<void> =>
  changeFiles(site, ["sh", "-c", 'rm -f "$1"/*.done', "sh", site.scratch]);
