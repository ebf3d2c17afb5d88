/** PHP projects that have a `composer.json`. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import {
  MAX_LOCKFILE_BYTES,
  digestFiles,
  findProgram,
  nearestOf,
  projectDirectories,
  readText,
} from "../../setup/files.ts";
import type { Ecosystem, RunOptions, Site } from "../../setup/site.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { DECLARE_SETUP, copyUntracked, requireSuccess, runBuild } from "./run.ts";

/** Matches `composer.json`. */
const MANIFEST = /^composer\.json$/;
/** Matches `composer.json` and `composer.lock`. */
const COMPOSER_FILES = /^composer\.(?:json|lock)$/;
/** A project's scripts often install Git hooks, which a worktree shares with the user's checkout. */
const OPTIONS = ["--no-interaction", "--no-scripts"];
/** Composer's exit code for a lockfile that lacks what `composer.json` requires. */
const OUTDATED_LOCKFILE = 4;

const Manifest = z.object({ config: z.object({ "vendor-dir": z.string() }) });
const Packages = z.array(z.object({ name: z.string(), version: z.string() })).catch([]);
/** Describes both `composer.lock` and `vendor/composer/installed.json`. */
const PackageList = z.object({ packages: Packages, "packages-dev": Packages });

/** A repository without PHP code may have a manifest only to be listed on Packagist. */
const projects = (site: Site): string[] =>
  site.tracked.some((path) => path.endsWith(".php")) ? projectDirectories(site, MANIFEST) : [];

function vendorOf(site: Site, project: string): string {
  const manifest = Manifest.safeParse(parseJson(readText(site.path, join(project, "composer.json")))).data;
  return join(project, manifest?.config["vendor-dir"] ?? "vendor");
}

/** Returns the nearest project, unless Git tracks its dependencies. */
function installedProject(site: Site): string | undefined {
  const project = nearestOf(site, projects(site));
  const isVendored = project !== undefined && site.tracked.includes(join(vendorOf(site, project), "autoload.php"));
  return isVendored ? undefined : project;
}

const hasAutoloader = (site: Site, project: string): boolean =>
  existsSync(join(site.path, vendorOf(site, project), "autoload.php"));

const optionsFor = (site: Site, project: string): RunOptions => ({
  cwd: join(site.path, project),
  variables: { CAPTAINHOOK_DISABLE: "true" },
});

function versionsIn(site: Site, file: string): Map<string, string> {
  const list = PackageList.safeParse(parseJson(readText(site.path, file, MAX_LOCKFILE_BYTES))).data;
  const packages = [...(list?.packages ?? []), ...(list?.["packages-dev"] ?? [])];
  return new Map(packages.map(({ name, version }) => [name, version]));
}

/** Has Composer bring `vendor` up to date, and returns the step. */
async function runComposer(site: Site, project: string): Promise<string> {
  const run = (command: string) => site.run(["composer", command, ...OPTIONS], optionsFor(site, project));
  let command = "install";
  let result = await run(command);
  // An untracked lockfile is the user's own, so a change to `composer.json` cannot come with a new one.
  if (result.exitCode === OUTDATED_LOCKFILE && !site.tracked.includes(join(project, "composer.lock"))) {
    command = "update";
    result = await run(command);
  }
  const manifests = site.tracked.filter((path) =>
    ["composer.json", "composer.lock"].some((name) => path === join(project, name)),
  );
  const isChanged = digestFiles(site.path, manifests) !== digestFiles(site.repository, manifests);
  // Otherwise the user's `vendor` may be enough, and a check compares its versions with the lockfile.
  if (isChanged) requireSuccess(result, `composer ${command}`, `run composer update, or ${DECLARE_SETUP}`);
  return `${result.ok ? "Ran" : "Could not run"} composer ${command}`;
}

export const composer: Ecosystem = {
  files: COMPOSER_FILES,

  variables: (site) =>
    site.isSandboxed && projects(site).length > 0 ? { COMPOSER_CACHE_DIR: join(site.scratch, "composer") } : {},

  async install(site) {
    const local = projects(site).flatMap((project) => [vendorOf(site, project), join(project, "composer.lock")]);
    const steps = await copyUntracked(site, "composer", local);
    const project = installedProject(site);
    if (project === undefined || findProgram(site.shell, "composer") === undefined) return { steps };
    return { steps: [...steps, await runComposer(site, project)] };
  },

  /** The autoloader may list each class with its file, and would then miss those that a change adds or moves. */
  async build(site) {
    const project = installedProject(site);
    if (project === undefined || !hasAutoloader(site, project) || findProgram(site.shell, "composer") === undefined)
      return undefined;
    return runBuild(
      site,
      ["composer", "dump-autoload", ...OPTIONS],
      optionsFor(site, project),
      "composer dump-autoload",
    );
  },

  leaks(site) {
    const project = nearestOf(site, projects(site));
    if (project === undefined) return [];
    const installed = versionsIn(site, join(vendorOf(site, project), "composer/installed.json"));
    return [...versionsIn(site, join(project, "composer.lock"))].flatMap(([name, locked]) => {
      const version = installed.get(name) ?? locked;
      return version === locked ? [] : `PHP has ${name} ${version}, but composer.lock has ${locked}.`;
    });
  },
};
