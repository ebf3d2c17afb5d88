/** Gives a worktree its `node_modules`: a copy of the checkout's or of an earlier task's, or else a new installation. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import {
  MAX_LOCKFILE_BYTES,
  digestFiles,
  findProgram,
  readText,
  trackedFiles,
  userDirectory,
} from "../../../setup/files.ts";
import {
  type NodeProject,
  TOOLS,
  dependenciesOf,
  isBerry,
  nodeProjects,
  withoutHookInstallers,
} from "../../../setup/node-project.ts";
import type { Setup, Site } from "../../../setup/site.ts";
import { DECLARE_SETUP, ignoreDirectories, once, removePaths, requireSuccess, tryCopy } from "../run.ts";
import { isCheckoutCurrent, npmEntries } from "./lockfiles.ts";
import { adoptPnpmModules } from "./pnpm-store.ts";
import { unsetVariables } from "./settings-variables.ts";

/** The files that decide what is installed, such as `package.json`, `yarn.lock`, `.npmrc` and `ms.patch`. */
export const NODE_FILES =
  /^(?:package(?:-lock)?\.json|npm-shrinkwrap\.json|pnpm-(?:lock|workspace)\.yaml|yarn\.lock|bun\.lockb?|\.npmrc|\.yarnrc(?:\.yml)?|\.pnpmfile\.cjs|.+\.patch)$/;

/** How npm, pnpm, Yarn and Bun refuse a lockfile that no longer matches `package.json`, as in `npm error code EUSAGE`. */
const OUTDATED_LOCKFILE = /EUSAGE|OUTDATED_LOCKFILE|lockfile needs to be updated|lockfile is frozen/;

const MODULES = {
  replaces: true,
  /** Caches, such as `node_modules/.vite`. */
  skip: String.raw`(?:^|/)node_modules/\.(?:cache|vite|vite-temp|vitest|tmp)$`,
  /** Files that hold absolute paths, such as `node_modules/.bin/jest` and `node_modules/.modules.yaml`. */
  rewrite: String.raw`(?:^|/)node_modules/(?:\.bin/[^/]+|\.modules\.yaml|\.pnpm-workspace-state[^/]*|\.package-map\.json)$`,
};

/** Returns the arguments of an installation that follows the lockfile, and of one for a lockfile that is out of date. */
function installArguments(site: Site, project: NodeProject): { frozen?: string[]; loose: string[] } {
  const hasLockfile = TOOLS[project.tool].lockfiles.some((name) => existsSync(join(site.path, project.root, name)));
  const npm = ["--include=dev", "--prefer-offline", "--no-audit", "--no-fund"];
  const [frozen, loose] = {
    npm: [
      ["ci", ...npm],
      ["install", "--no-save", ...npm],
    ],
    pnpm: [
      ["install", "--frozen-lockfile", "--prefer-offline"],
      // With `--no-lockfile`, pnpm would not read it either. Its edit to a tracked lockfile is undone after the setup.
      ["install", "--no-frozen-lockfile", ...(hasLockfile ? [] : ["--no-lockfile"]), "--prefer-offline"],
    ],
    yarn: isBerry(site, project)
      ? [
          ["install", "--immutable"],
          ["install", "--immutable"],
        ]
      : [
          ["install", "--frozen-lockfile", "--prefer-offline"],
          ["install", "--pure-lockfile", "--prefer-offline"],
        ],
    // By default Bun makes hard links, through which an edit would change the user's cache.
    bun: [
      ["install", "--frozen-lockfile", "--backend=copyfile"],
      ["install", "--no-save", "--backend=copyfile"],
    ],
  }[project.tool] as [string[], string[]];
  return hasLockfile ? { frozen, loose } : { loose };
}

/** Under a sandbox, links the packages of the lockfile from the user's npm cache into the worktree's. */
async function seedNpmCache(site: Site, { root }: NodeProject): Promise<string[]> {
  const entries = npmEntries(readText(site.path, join(root, "package-lock.json"), MAX_LOCKFILE_BYTES));
  const paths = [...entries.values()].flatMap(({ integrity = "" }) => {
    if (!integrity.startsWith("sha512-")) return [];
    const hex = Buffer.from(integrity.slice("sha512-".length), "base64").toString("hex");
    return join("_cacache/content-v2/sha512", hex.slice(0, 2), hex.slice(2, 4), hex.slice(4));
  });
  const from = userDirectory(site, "npm_config_cache", ".npm");
  const to = join(site.scratch, "npm");
  await tryCopy(site, { from, to, paths, mode: "links" });
  return ["--cache", to];
}

async function install(site: Site, project: NodeProject): Promise<string> {
  const { frozen, loose } = installArguments(site, project);
  const cache = site.isSandboxed && project.tool === "npm" ? await seedNpmCache(site, project) : [];
  // `CI` turns off prompts, and the hook installers that have no switch of their own.
  const options = { cwd: join(site.path, project.root), variables: { ...withoutHookInstallers(site), CI: "true" } };
  let args = frozen ?? loose;
  let result = await site.run([...project.command, ...args, ...cache], options);
  if (!result.ok && OUTDATED_LOCKFILE.test(result.stdout + result.stderr)) {
    args = loose;
    result = await site.run([...project.command, ...args, ...cache], options);
  }
  const label = [...project.command, args[0]].join(" ");
  requireSuccess(result, label, remedyFor(site, project));
  return label;
}

function remedyFor(site: Site, project: NodeProject): string {
  if (findProgram(site.shell, project.command[0] ?? "") === undefined)
    return `install ${project.tool}, or ${DECLARE_SETUP}`;
  const unset = unsetVariables(site, project);
  const withVariables = unset.length === 0 ? "" : ` with env: [${unset.join(", ")}]`;
  return `install the project's dependencies in your checkout, or ${DECLARE_SETUP}${withVariables}`;
}

async function provideModules(site: Site, project: NodeProject, paths: string[], snapshot: string): Promise<string> {
  // Yarn 2 and later keep their state outside `node_modules`, and install quickly from their own cache.
  const isCopyable = !isBerry(site, project);
  const copyFrom = async (from: string): Promise<boolean> => {
    const { ok } = await tryCopy(site, { ...MODULES, from, to: site.path, paths });
    if (ok && project.tool === "pnpm") await adoptPnpmModules(site, project);
    return ok;
  };
  const clear = (): Promise<void> => removePaths(site, paths);
  if (paths.some((path) => existsSync(join(site.path, path)))) await clear();
  if (isCopyable && isCheckoutCurrent(site, project) && (await copyFrom(site.repository))) {
    const copied = "Copied node_modules from your checkout";
    // Bun does not record what it installed, so only Bun can compare the copy with the lockfile.
    return project.tool === "bun" ? `${copied}, and ran ${await install(site, project)}` : copied;
  }
  // The snapshot must still exist afterwards, because a path that vanishes meanwhile is left out.
  if (isCopyable && existsSync(snapshot) && (await copyFrom(snapshot)) && existsSync(snapshot))
    return "Copied node_modules from an earlier task";
  await clear();
  const label = await install(site, project);
  if (isCopyable && site.isPristine)
    await tryCopy(site, { ...MODULES, from: site.path, to: snapshot, paths, mode: "snapshot" }, { isUnconfined: true });
  return `Ran ${label}`;
}

export async function installNode(site: Site): Promise<Setup> {
  const steps: string[] = [];
  for (const project of nodeProjects(site)) {
    const { root, packages, tool } = project;
    const paths = packages.map(({ directory }) => join(directory, "node_modules"));
    const isVendored = site.tracked.some((file) => paths.some((path) => `${file}/`.startsWith(`${path}/`)));
    const needsNothing =
      packages.length === 1 && packages.every(({ manifest }) => Object.keys(dependenciesOf(manifest)).length === 0);
    if (isVendored || (needsNothing && !isBerry(site, project))) continue;
    const name = `node-${digestFiles(site.path, [], root).slice(0, 8)}`;
    const files = trackedFiles(site, NODE_FILES);
    // Native modules are built for one version of Node.
    const { stdout: version } = await site.run(["node", "--version"]);
    const key = digestFiles(site.path, files, `${tool} ${version} ${site.isSandboxed}`);
    const isPresent = [paths[0] ?? "", join(root, ".pnp.cjs")].some((path) => existsSync(join(site.path, path)));
    const done = await once(
      site,
      name,
      key,
      async () => {
        const step = await provideModules(site, project, paths, join(site.cache, name, key));
        await ignoreDirectories(site, paths);
        return [root === "." ? step : `${step} (${root})`];
      },
      !isPresent,
    );
    steps.push(...done);
  }
  return { steps, variables: {} };
}
