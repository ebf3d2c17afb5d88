/** Gives a new worktree what the user's checkout has besides its tracked files: submodules, hooks and dependencies. */
import { existsSync } from "node:fs";
import { isAbsolute, join, normalize, relative, resolve } from "node:path";
import { cacheOf, OLD_WORKTREE_FOLDER, scratchOf } from "../../../shared/agents/files/worktree-folder.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { type Tools, addSubmodules, commandDirectory, discardChanges } from "./checkouts.ts";
import { describeFailure } from "./commands.ts";
import { workspaceEnvironment } from "./environment.ts";
import { entryFinder, listExtraFiles, toolDirectoryOf } from "./extra-files.ts";
import type { Copy } from "./sandboxed.ts";
import { cacheVariables, copyFromCheckout, dependencyDigest, forgetSetup, installDependencies } from "./setup/index.ts";
import type { Site, Variables } from "./setup/site.ts";
import { shellEnvironment } from "./worktree-environment.ts";
import type { Preparation } from "./worktree-records.ts";

const INCLUDE_FILE = ".worktreeinclude";
/** These choose a tool's version, and are often ignored. */
const VERSION_FILES = [".python-version", ".node-version", ".nvmrc", ".tool-versions"];
const CACHES = [".cache", ".tmp", ".vite*", "__pycache__", "*.tsbuildinfo"];
const QUOTED_CHARACTERS = 700;

export type SiteOptions = { readonly signal?: AbortSignal | undefined; readonly isPristine?: boolean };

/** If the setup failed with `error`, `preparation` is what it left behind. */
export type SetupOutcome = { readonly preparation: Preparation; readonly error?: CotalError };

export async function siteOf(tools: Tools, checkout: Copy, options: SiteOptions, base?: Variables): Promise<Site> {
  const { repository, path } = checkout;
  const { signal, isPristine = false } = options;
  const directory = commandDirectory(tools, checkout);
  return {
    repository,
    path,
    directory,
    scratch: scratchOf(path),
    cache: cacheOf(path),
    shell: shellEnvironment(workspaceEnvironment([]), checkout),
    isSandboxed: checkout.sandbox !== undefined,
    isPristine,
    tracked: await tools.git.list(path, ["ls-files", "-z"]),
    run: (command, { cwd = directory, variables, input, isUnconfined = false } = {}) =>
      tools.commands.run({ command: [...command], repeatable: true }, isUnconfined ? repository : cwd, {
        input,
        signal,
        variables: { ...base, ...variables },
      }),
  };
}

/**
 * Safe to repeat. It throws if the command `setup` fails. An inferred setup that fails is only recorded, because the
 * worktree's user may not need it.
 */
export async function prepareCheckout(tools: Tools, checkout: Copy, options: SiteOptions): Promise<Preparation> {
  await tools.git.program(checkout.repository, ["mkdir", "-p", scratchOf(checkout.path)]);
  await addSubmodules(tools.git, checkout.repository, checkout.path);
  const copied = await copyFiles(tools, checkout, options);
  const { preparation, error } = await runSetup(tools, checkout, options, [], copied);
  if (error !== undefined && tools.commands.find("setup") !== undefined) throw error;
  return preparation;
}

async function copyFiles(tools: Tools, checkout: Copy, options: SiteOptions): Promise<string[]> {
  const { repository, path } = checkout;
  const versions = VERSION_FILES.filter((name) => existsSync(join(repository, name)) && !existsSync(join(path, name)));
  const untracked =
    versions.length === 0 ? [] : await tools.git.list(repository, ["ls-files", "-z", "--others", "--", ...versions]);
  const files = [...untracked, ...(await includedFiles(tools, checkout)), ...(await untrackedHooks(tools, checkout))];
  if (files.length === 0) return files;
  const site = await siteOf(tools, checkout, options);
  // A link may lead to a file that the sandbox cannot read. The sandbox is needed only if an agent made links.
  const run: Site["run"] = (command, more) => site.run(command, { ...more, isUnconfined: site.isPristine });
  await copyFromCheckout({ ...site, run }, [...new Set(files)]);
  return files;
}

/**
 * Runs the setup again if it has not succeeded yet, if its inputs have changed, or if an agent has edited what it
 * installed. Such an edit does not land, so the tests must not see it. Nothing may be uncommitted.
 */
export async function refreshSetup(tools: Tools, checkout: Copy, options: SiteOptions): Promise<SetupOutcome> {
  const edited = await editedSinceMark(tools, checkout);
  if (
    edited.length === 0 &&
    checkout.dependencies === (await digestOf(tools, await siteOf(tools, checkout, options), checkout))
  )
    return { preparation: {} };
  const earlier = await listExtraFiles(tools.git, checkout);
  if (edited.length > 0) {
    await forgetSetup(await siteOf(tools, checkout, options));
    await copyFiles(tools, checkout, options);
  }
  const outcome = await runSetup(tools, checkout, options, earlier);
  return {
    ...outcome,
    preparation: { ...outcome.preparation, leftOut: [...new Set([...(checkout.leftOut ?? []), ...edited])] },
  };
}

const installedPaths = ({ copied = [], variables = {} }: Preparation): string[] =>
  [...copied, variables["VIRTUAL_ENV"] ?? ""].filter((entry) => entry !== "");

/** Notes that what is installed now is the doing of the setup and the tests. */
export async function markInstalled({ git }: Tools, checkout: Copy): Promise<void> {
  if (installedPaths(checkout).length > 0)
    await git.program(checkout.path, ["sh", "-c", 'echo > "$1"', "sh", markOf(checkout)]);
}

const markOf = ({ path }: Copy): string => join(scratchOf(path), "installed");

/** Returns the entries of `copied` in which a file is newer than the mark. Tools' caches do not count. */
async function editedSinceMark({ git }: Tools, checkout: Copy): Promise<string[]> {
  const paths = installedPaths(checkout).map((entry) => resolve(checkout.path, entry));
  if (paths.length === 0 || !existsSync(markOf(checkout))) return [];
  const caches = CACHES.map((name) => `-name '${name}'`).join(" -o ");
  // Some of the paths may be gone.
  const find = `find "$@" \\( ${caches} \\) -prune -o ! -type d -newer "$0" -print 2>/dev/null | head -n 100`;
  const found = await git.program(checkout.path, ["xargs", "-0", "sh", "-c", find, markOf(checkout)], {
    input: paths.join("\0"),
  });
  const findEntry = entryFinder(checkout.copied);
  const files = (found ?? "").split("\n").filter((file) => file !== "");
  return [...new Set(files.map((file) => findEntry(relative(checkout.path, file)) ?? "the virtual environment"))];
}

async function digestOf({ git }: Tools, site: Site, { builds }: Preparation): Promise<string> {
  const inputs = builds === true ? await git.treeOf(site.path, "HEAD") : dependencyDigest(site);
  return `${site.isSandboxed ? "sandboxed " : ""}${inputs}`;
}

/** `earlier` lists the untracked files that are not the preparation's doing, and `given` those that it has copied. */
async function runSetup(
  tools: Tools,
  checkout: Copy,
  options: SiteOptions,
  earlier: string[],
  given: string[] = [],
): Promise<SetupOutcome> {
  const declared = tools.commands.find("setup");
  const caches = await cacheVariables(await siteOf(tools, checkout, options));
  const site = await siteOf(tools, checkout, options, caches);
  const install = async (): ReturnType<typeof installDependencies> => {
    if (declared === undefined) return installDependencies(site);
    const result = await tools.commands.run(declared, site.directory, {
      signal: options.signal,
      variables: { ...caches, COTAL_CHECKOUT: site.repository },
    });
    if (result.ok) return { steps: [declared.command.join(" ")], variables: {} };
    const message = `cannot prepare ${site.path}: ${describeFailure("setup", result, QUOTED_CHARACTERS)}`;
    throw new CotalError(ErrorCode.FailedPrecondition, message, { next: "fix the command setup in cotal.yaml" });
  };
  const outcome = await install().then(
    ({ steps, variables }): SetupOutcome => ({
      preparation: { setup: [...steps], variables: { ...caches, ...variables } },
    }),
    (error: unknown): SetupOutcome => {
      if (!(error instanceof CotalError) || error.code !== ErrorCode.FailedPrecondition) throw error;
      const variables = checkout.variables ?? caches;
      // An empty digest matches no manifests, and shows that an earlier setup succeeded.
      const stale = checkout.dependencies === undefined ? {} : { dependencies: "" };
      return { preparation: { setup: [`FAILED: ${error.message.split("\n")[0]}`], variables, ...stale }, error };
    },
  );
  const known = new Set(earlier);
  const added = (await listExtraFiles(tools.git, checkout)).filter((entry) => !known.has(entry));
  // What the setup does to tracked files, such as a lockfile, is not the agent's work.
  await discardChanges(tools.git, checkout.path);
  const copied = [...new Set([...(checkout.copied ?? []), ...added])];
  await markInstalled(tools, { ...checkout, ...outcome.preparation, copied });
  const isBuilt = (entry: string): boolean =>
    toolDirectoryOf(entry) === undefined && !given.some((file) => file.startsWith(entry));
  const builds = declared !== undefined && (checkout.builds === true || added.some(isBuilt));
  const current = outcome.error === undefined && { dependencies: await digestOf(tools, site, { builds }) };
  return { ...outcome, preparation: { ...outcome.preparation, ...current, copied, builds } };
}

/** Lists the files that match `.worktreeinclude` and that the worktree ignores. */
async function includedFiles({ git }: Tools, { repository, path }: Copy): Promise<string[]> {
  if (!existsSync(join(repository, INCLUDE_FILE))) return [];
  const listing = ["ls-files", "-z", "--others", "--ignored", `--exclude-from=${INCLUDE_FILE}`];
  const input = await git.run(repository, [...listing, "--", `:!${OLD_WORKTREE_FOLDER}`]);
  return git.list(path, ["check-ignore", "-z", "--stdin"], { input, isQuery: true });
}

/** Git silently skips hooks that are missing, and Husky keeps them in an ignored directory of the checkout. */
async function untrackedHooks({ git }: Tools, { repository }: Copy): Promise<string[]> {
  const setting = ["config", "--type=path", "core.hooksPath"];
  const folder = normalize(await git.run(repository, setting, { hooks: true, isQuery: true }));
  if (isAbsolute(folder) || [".", "..", ".git"].includes(folder.split("/")[0] ?? "")) return [];
  return git.list(repository, ["ls-files", "-z", "--others", "--", `:(literal)${folder}`]);
}
