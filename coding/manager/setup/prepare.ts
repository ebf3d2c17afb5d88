/** Gives a new worktree what the user's checkout has besides its tracked files: submodules, hooks and dependencies. */
import { existsSync } from "node:fs";
import { dirname, isAbsolute, join, normalize } from "node:path";
import { cacheOf, NESTED_WORKTREE_FOLDER, scratchOf } from "../../../shared/agents/programs/worktree-folder.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { shellScript } from "../../../shared/core/scripts.ts";
import { decodeText } from "../../../shared/core/text-file.ts";
import { type Tools, addSubmodules, commandDirectory, discardChanges, hasNoChanges } from "../worktrees/checkouts.ts";
import { describeFailure } from "../processes/commands.ts";
import { workspaceEnvironment } from "../processes/environment.ts";
import { listExtraFiles, toolDirectoryOf } from "../worktrees/extra-files.ts";
import { splitFields } from "../processes/git-output.ts";
import { gitCommand } from "../processes/git.ts";
import { reuseCargoBuild, storeCargoBuild } from "./cargo-builds.ts";
import { digestInstalled, editedEntries } from "./installed.ts";
import type { Copy } from "../processes/sandboxes.ts";
import { cacheVariables, copyFromCheckout, dependencyDigest, forgetSetup, installDependencies } from "./index.ts";
import { withoutFinalSlash } from "../../setup/files.ts";
import type { Site, Variables } from "../../setup/site.ts";
import { shellEnvironment } from "../worktrees/environment.ts";
import type { Preparation } from "../worktrees/records.ts";
import type { ExecResult } from "../../contract/workspace.ts";
import { SetupError } from "../waits/registry.ts";

const INCLUDE_FILE = ".worktreeinclude";
/** These choose a tool's version, and are often ignored. */
const VERSION_FILES = [".python-version", ".node-version", ".nvmrc", ".ruby-version", ".php-version", ".tool-versions"];
const QUOTED_CHARACTERS = 700;

/** Separates the bytes that `od` prints, as in ` 2e 65 6e 76`. */
const WHITESPACE = /\s/g;
/** The line endings `\r\n` and `\r`. */
const CARRIAGE_RETURN = /\r\n?/g;

export type SiteOptions = { readonly signal?: AbortSignal | undefined; readonly isPristine?: boolean };

/** If the setup failed with `error`, `preparation` is what it left behind. */
export type SetupOutcome = { readonly preparation: Preparation; readonly error?: CotalError };

export async function siteOf(tools: Tools, checkout: Copy, options: SiteOptions, base?: Variables): Promise<Site> {
  const { repository, path } = checkout;
  const { signal } = options;
  // Nothing that runs for a clone may leave it, so it neither fills nor uses the cache of other worktrees.
  const isClone = tools.clones?.has(path) === true;
  const isPristine = options.isPristine === true && !isClone;
  const directory = commandDirectory(tools, checkout);
  return {
    repository,
    path,
    directory,
    scratch: scratchOf(path),
    cache: isClone ? join(scratchOf(path), "cache") : cacheOf(path),
    shell: shellEnvironment(workspaceEnvironment(tools.variables, []), checkout),
    isSandboxed: checkout.sandbox !== undefined,
    isPristine,
    tracked: (await tools.git.index(path)).paths,
    run: (command, { cwd = directory, variables, input, isUnconfined = false } = {}) =>
      tools.commands.run({ command: [...command], repeatable: true }, isUnconfined ? repository : cwd, {
        input,
        // A task can write its index, and so make `cwd` lead out of its clone.
        worksOn: path,
        signal,
        variables: { ...base, ...variables },
      }),
  };
}

/**
 * Safe to repeat. It throws if the command `setup` fails. An inferred setup that fails is only recorded, because the
 * worktree's user may not need it. So is any failure with `hasWork`, because an agent may have to repair that work.
 */
export async function prepareCheckout(
  tools: Tools,
  checkout: Copy,
  options: SiteOptions & { readonly hasWork?: boolean },
): Promise<Preparation> {
  await tools.git.program(checkout.repository, ["mkdir", "-p", scratchOf(checkout.path)]);
  await addSubmodules(tools.git, checkout.repository, checkout.path);
  const copied = await copyFiles(tools, checkout, options);
  const { preparation, error } = await runSetup(tools, checkout, options, [], copied);
  if (error === undefined) return withEarlierBuild(tools, checkout, options, preparation);
  if (tools.commands.find("setup") === undefined) return preparation;
  if (options.hasWork !== true) throw error;
  // With an empty digest, each check runs the setup again, and fails until that succeeds.
  return { ...preparation, dependencies: "" };
}

/** This follows the setup, because a build is not among the installed files, which must stay unchanged. */
async function withEarlierBuild(
  tools: Tools,
  checkout: Copy,
  options: SiteOptions,
  preparation: Preparation,
): Promise<Preparation> {
  const { variables, setup = [] } = preparation;
  if (variables?.["CARGO_TARGET_DIR"] === undefined) return preparation;
  const reused = await reuseCargoBuild(await siteOf(tools, checkout, options), variables);
  return { ...preparation, setup: [...setup, ...reused] };
}

/** Keeps what the tests of a base commit have compiled, for later checkouts. No agent may be working in this one. */
export async function storeBuild(tools: Tools, checkout: Copy, options: SiteOptions): Promise<void> {
  const isShareable = checkout.untrusted === undefined && tools.clones?.has(checkout.path) !== true;
  if (isShareable && checkout.variables?.["CARGO_TARGET_DIR"] !== undefined)
    await storeCargoBuild(await siteOf(tools, checkout, options), checkout.variables);
}

async function copyFiles(tools: Tools, checkout: Copy, options: SiteOptions): Promise<string[]> {
  const { repository, path } = checkout;
  const versions = VERSION_FILES.filter((name) => existsSync(join(repository, name)) && !existsSync(join(path, name)));
  const untracked =
    versions.length === 0 ? [] : await tools.git.list(repository, ["ls-files", "-z", "--others", "--", ...versions]);
  const included = checkout.untrusted === undefined ? await includedFiles(tools, checkout) : [];
  const files = [...untracked, ...included, ...(await untrackedHooks(tools, checkout))];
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
  const edited = await editedEntries(checkout);
  if (
    edited.length === 0 &&
    checkout.dependencies === (await digestOf(tools, await siteOf(tools, checkout, options), checkout))
  )
    return { preparation: {} };
  const earlier = await listExtraFiles(tools.git, checkout);
  if (edited.length > 0) {
    await forgetSetup(await siteOf(tools, checkout, options));
    await removeInstalled(tools, checkout);
    await copyFiles(tools, checkout, options);
  }
  const outcome = await runSetup(tools, checkout, options, earlier);
  return {
    ...outcome,
    preparation: { ...outcome.preparation, leftOut: [...new Set([...(checkout.leftOut ?? []), ...edited])] },
  };
}

/** A setup such as `npm install` or `make` would leave an edited file as it is. */
export async function removeInstalled({ git }: Tools, { path, copied = [] }: Copy): Promise<void> {
  const input = copied.map((entry) => `:(literal)${withoutFinalSlash(entry)}`).join("\0");
  const clean = gitCommand(["clean", "--quiet", "-ffdx", "--"], {});
  if (input !== "") await git.program(path, ["xargs", "-0", ...clean], { input }, "git clean");
}

async function digestOf({ git }: Tools, site: Site, { builds }: Preparation): Promise<string> {
  const inputs = builds === true ? await git.treeOf(site.path, "HEAD") : dependencyDigest(site);
  return `${site.isSandboxed ? "sandboxed " : ""}${inputs}`;
}

/** Returns the error for the result of the command `setup`. */
export function failedSetup({ clones }: Tools, { repository, path, untrusted }: Copy, result: ExecResult): SetupError {
  const message = `cannot prepare ${path}: ${describeFailure("setup", result, QUOTED_CHARACTERS)}`;
  const isOwnClone = untrusted === undefined && clones?.has(path) === true;
  const mayWriteWorkspace = isOwnClone && `${result.stdout}${result.stderr}`.includes(repository);
  const advice = mayWriteWorkspace ? `; if it must write in ${repository}, set COTAL_MANAGER_ISOLATION=untrusted` : "";
  return new SetupError(message, `fix the command setup in cotal.yaml${advice}`, result);
}

/** The steps of a preparation whose setup failed. */
export const failedSteps = (error: CotalError): string[] => [`FAILED: ${error.message.split("\n")[0]}`];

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
    throw failedSetup(tools, checkout, result);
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
      return { preparation: { setup: failedSteps(error), variables, ...stale }, error };
    },
  );
  const known = new Set(earlier);
  const added = (await listExtraFiles(tools.git, checkout)).filter((entry) => !known.has(entry));
  // What the setup does to tracked files, such as a lockfile, is not the agent's work.
  if (!(await hasNoChanges(tools.git, checkout.path))) await discardChanges(tools.git, checkout.path);
  const copied = [...new Set([...(checkout.copied ?? []), ...added])];
  const installed = await digestInstalled({ ...checkout, ...outcome.preparation, copied });
  const isBuilt = (entry: string): boolean =>
    toolDirectoryOf(entry) === undefined && !given.some((file) => file.startsWith(entry));
  const builds = declared !== undefined && (checkout.builds === true || added.some(isBuilt));
  const current = outcome.error === undefined && { dependencies: await digestOf(tools, site, { builds }) };
  return { ...outcome, preparation: { ...outcome.preparation, ...current, copied, installed, builds } };
}

/** Lists the files that match `.worktreeinclude` and that the worktree ignores. */
async function includedFiles(tools: Tools, { repository, path }: Copy): Promise<string[]> {
  const input = (await listIncluded(tools, repository, dirname(scratchOf(path)))).join("\0");
  return input === "" ? [] : tools.git.list(path, ["check-ignore", "-z", "--stdin"], { input, isQuery: true });
}

/** Lists the checkout's untracked files that match `.worktreeinclude`. `temporary` is a directory that Git's user can write. */
export async function listIncluded({ git }: Tools, repository: string, temporary = "/tmp"): Promise<string[]> {
  const file = join(repository, INCLUDE_FILE);
  if (!existsSync(file)) return [];
  // It may be a link, so it is read with an agent's rights. Git itself understands only UTF-8 with LF or CRLF.
  const hex = (await git.program(repository, ["od", "-An", "-v", "-tx1", INCLUDE_FILE])) ?? "";
  const patterns = decodeText(Buffer.from(hex.replaceAll(WHITESPACE, ""), "hex"), file).replaceAll(
    CARRIAGE_RETURN,
    "\n",
  );
  const listing = gitCommand(["ls-files", "-z", "--others", "--ignored", `:!${NESTED_WORKTREE_FOLDER}`], {});
  const script = "coding/manager/setup/scripts/list-matching.sh";
  const command = shellScript(script, temporary, ...listing);
  return splitFields((await git.program(repository, command, { input: patterns }, "git ls-files")) ?? "");
}

/** Git silently skips hooks that are missing, and Husky keeps them in an ignored directory of the checkout. */
async function untrackedHooks({ git }: Tools, { repository }: Copy): Promise<string[]> {
  const setting = ["config", "--type=path", "core.hooksPath"];
  const folder = normalize(await git.run(repository, setting, { hooks: true, isQuery: true }));
  if (isAbsolute(folder) || [".", "..", ".git"].includes(folder.split("/")[0] ?? "")) return [];
  return git.list(repository, ["ls-files", "-z", "--others", "--", `:(literal)${folder}`]);
}
