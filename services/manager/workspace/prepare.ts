/** Gives a new worktree what the user's checkout has besides its tracked files: submodules, hooks and dependencies. */
import { existsSync } from "node:fs";
import { isAbsolute, join, normalize } from "node:path";
import { cacheOf, OLD_WORKTREE_FOLDER, scratchOf } from "../../../shared/agents/files/worktree-folder.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { type Tools, addSubmodules, commandDirectory, discardChanges } from "./checkouts.ts";
import { describeFailure } from "./commands.ts";
import { workspaceEnvironment } from "./environment.ts";
import { listExtraFiles } from "./extra-files.ts";
import type { Copy } from "./sandboxed.ts";
import { cacheVariables, copyFromCheckout, dependencyDigest, installDependencies } from "./setup/index.ts";
import type { Site, Variables } from "./setup/site.ts";
import { shellEnvironment } from "./worktree-environment.ts";
import type { Preparation } from "./worktree-records.ts";

const INCLUDE_FILE = ".worktreeinclude";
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
  const files = [...(await includedFiles(tools, checkout)), ...(await untrackedHooks(tools, checkout))];
  if (files.length > 0) {
    const site = await siteOf(tools, checkout, options);
    // A link may lead to a file that the sandbox cannot read. The sandbox is needed only if an agent made links.
    const run: Site["run"] = (command, more) => site.run(command, { ...more, isUnconfined: site.isPristine });
    await copyFromCheckout({ ...site, run }, files);
  }
  const { preparation, error } = await runSetup(tools, checkout, options, []);
  if (error !== undefined && tools.commands.find("setup") !== undefined) throw error;
  return preparation;
}

/** Runs the setup again if it has not succeeded yet, or if the manifests have changed. Nothing may be uncommitted. */
export async function refreshSetup(tools: Tools, checkout: Copy, options: SiteOptions): Promise<SetupOutcome> {
  const isCurrent = checkout.dependencies === digestOf(await siteOf(tools, checkout, options));
  return isCurrent
    ? { preparation: {} }
    : runSetup(tools, checkout, options, await listExtraFiles(tools.git, checkout));
}

const digestOf = (site: Site): string => `${site.isSandboxed ? "sandboxed " : ""}${dependencyDigest(site)}`;

/** `earlier` lists the untracked files that are not the setup's doing. */
async function runSetup(tools: Tools, checkout: Copy, options: SiteOptions, earlier: string[]): Promise<SetupOutcome> {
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
  const dependencies = digestOf(site);
  const outcome = await install().then(
    ({ steps, variables }): SetupOutcome => ({
      preparation: { setup: [...steps], variables: { ...caches, ...variables }, dependencies },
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
  return { ...outcome, preparation: { ...outcome.preparation, copied } };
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
