/** Gives a worktree its `node_modules`: a copy of the checkout's or of an earlier task's, or else a new installation. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { parseJson } from "../../../../../shared/core/contract/json.ts";
import { shellScript } from "../../../../../shared/core/scripts.ts";
import { buildNode, findNodeLeaks } from "./build.ts";
import {
  MAX_LOCKFILE_BYTES,
  digestFiles,
  findProgram,
  readText,
  trackedFiles,
  upwards,
  userDirectory,
} from "../../../../../shared/changes/setup/files.ts";
import {
  type NodeProject,
  TOOLS,
  dependenciesOf,
  isBerry,
  nodeProjects,
  readManifest,
  withoutHookInstallers,
} from "../../../../../shared/changes/setup/node-project.ts";
import { DECLARE_SETUP, changeFiles, ignoreDirectories, once, removePaths, requireSuccess, tryCopy } from "../run.ts";
import type { Ecosystem, Setup, Site, Variables } from "../../../../../shared/changes/setup/site.ts";

/** The files that decide what is installed, such as `package.json`, `yarn.lock`, `.npmrc` and `ms.patch`. */
const NODE_FILES =
  /^(?:package(?:-lock)?\.json|npm-shrinkwrap\.json|pnpm-(?:lock|workspace)\.yaml|yarn\.lock|bun\.lockb?|\.npmrc|\.yarnrc(?:\.yml)?|\.pnpmfile\.cjs|.+\.patch)$/;

/** A patch to a dependency, such as `patches/ms+2.1.3.patch`. */
const PATCH_FILE = /(?:^|\/)patches\/.*\.patch$/;
/** The address in a line of Yarn 1's lockfile, such as `  resolved "https://example.com/ms-2.1.3.tgz"`. */
const YARN_RESOLVED = /(?<=^ {2}resolved ")[^"\n]+/gm;
/** How npm, pnpm and Yarn refuse a lockfile that no longer matches `package.json`, as in `npm error code EUSAGE`. */
const OUTDATED_LOCKFILE = /EUSAGE|OUTDATED_LOCKFILE|lockfile needs to be updated/;

const MODULES = {
  replaces: true,
  /** Caches, such as `node_modules/.vite`. */
  skip: String.raw`(?:^|/)node_modules/\.(?:cache|vite|vite-temp|vitest|tmp)$`,
  /** Files that hold absolute paths, such as `node_modules/.bin/jest` and `node_modules/.modules.yaml`. */
  rewrite: String.raw`(?:^|/)node_modules/(?:\.bin/[^/]+|\.modules\.yaml|\.pnpm-workspace-state[^/]*|\.package-map\.json)$`,
};

const Entry = z.object({
  version: z.string().optional(),
  integrity: z.string().optional(),
  resolved: z.string().optional(),
  optional: z.boolean().optional(),
});
const NpmLock = z.object({
  packages: z.record(z.string(), Entry).optional(),
  /** The top-level packages of a lockfile of version 1. */
  dependencies: z.record(z.string(), Entry).optional(),
});
const YarnIntegrity = z.object({ lockfileEntries: z.record(z.string(), z.string()) });

function npmEntries(text: string): Map<string, z.infer<typeof Entry>> {
  const { packages, dependencies = {} } = NpmLock.safeParse(parseJson(text)).data ?? {};
  const old = Object.entries(dependencies).map(([name, entry]) => [`node_modules/${name}`, entry] as const);
  return new Map((packages ? Object.entries(packages) : old).filter(([path]) => path.includes("node_modules/")));
}

/** Whether the checkout's installation is what the worktree's manifests and lockfile describe. */
function isCheckoutCurrent(site: Site, { root, packages }: NodeProject): boolean {
  const hasDependencies = packages.every(({ directory, manifest }) => {
    const theirs = readManifest(site.repository, directory);
    const isPresent = (name: string): boolean =>
      upwards(directory).some((above) => existsSync(join(site.repository, above, "node_modules", name)));
    return (
      isDeepStrictEqual(dependenciesOf(manifest), dependenciesOf(theirs)) &&
      ["overrides", "resolutions", "pnpm"].every((key) => isDeepStrictEqual(manifest[key], theirs[key])) &&
      Object.keys({ ...manifest.dependencies, ...manifest.devDependencies }).every(isPresent)
    );
  });
  const modules = join(site.repository, root, "node_modules");
  if (!hasDependencies || !existsSync(modules)) return false;
  const patches = site.tracked.filter((path) => PATCH_FILE.test(path));
  if (digestFiles(site.path, patches) !== digestFiles(site.repository, patches)) return false;

  const wanted = (name: string): string => readText(site.path, join(root, name), MAX_LOCKFILE_BYTES);
  const installed = (name: string): string => readText(modules, name, MAX_LOCKFILE_BYTES);
  const [pnpm, yarn] = [wanted("pnpm-lock.yaml"), wanted("yarn.lock")];
  const npm = wanted("npm-shrinkwrap.json") || wanted("package-lock.json");
  if (pnpm === "" && yarn === "" && npm === "") return true;
  // pnpm may record its own version in a first YAML document.
  if (pnpm !== "" && pnpm.split("\n---\n").at(-1)?.trim() === installed(".pnpm/lock.yaml").trim()) return true;
  const resolved = YarnIntegrity.safeParse(parseJson(installed(".yarn-integrity"))).data?.lockfileEntries;
  if (yarn !== "" && resolved !== undefined)
    return isDeepStrictEqual(new Set(Object.values(resolved).filter(Boolean)), new Set(yarn.match(YARN_RESOLVED)));
  const [locked, actual] = [npmEntries(npm), npmEntries(installed(".package-lock.json"))];
  if (npm === "" || actual.size === 0) return false;
  const isComplete = [...locked].every(([path, { version, integrity, resolved, optional }]) => {
    const found = actual.get(path);
    if (found === undefined) return optional === true;
    return (
      found.version === version &&
      (integrity ? (found.integrity ?? integrity) === integrity : found.resolved === resolved || !resolved)
    );
  });
  return isComplete && (npm.includes('"lockfileVersion": 1,') || [...actual.keys()].every((path) => locked.has(path)));
}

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
      ["install", "--no-frozen-lockfile", "--no-lockfile", "--prefer-offline"],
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
    bun: [
      ["install", "--frozen-lockfile"],
      ["install", "--no-save"],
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
  const remedy =
    findProgram(site.shell, project.command[0] ?? "") === undefined
      ? `install ${project.tool}`
      : "install the project's dependencies in your checkout";
  requireSuccess(result, label, `${remedy}, or ${DECLARE_SETUP}`);
  return label;
}

async function provideModules(site: Site, project: NodeProject, paths: string[], snapshot: string): Promise<string> {
  // Yarn 2 and later keep their state outside `node_modules`, and install quickly from their own cache.
  const isCopyable = !isBerry(site, project);
  const copyFrom = async (from: string): Promise<boolean> =>
    (await tryCopy(site, { ...MODULES, from, to: site.path, paths })).ok;
  const clear = (): Promise<void> => removePaths(site, paths);
  if (paths.some((path) => existsSync(join(site.path, path)))) await clear();
  if (isCopyable && isCheckoutCurrent(site, project) && (await copyFrom(site.repository)))
    return "Copied node_modules from your checkout";
  // The snapshot must still exist afterwards, because a path that vanishes meanwhile is left out.
  if (isCopyable && existsSync(snapshot) && (await copyFrom(snapshot)) && existsSync(snapshot))
    return "Copied node_modules from an earlier task";
  await clear();
  const label = await install(site, project);
  if (isCopyable && site.isPristine)
    await tryCopy(site, { ...MODULES, from: site.path, to: snapshot, paths, mode: "snapshot" }, { isUnconfined: true });
  return `Ran ${label}`;
}

async function installNode(site: Site): Promise<Setup> {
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

/** Links the package managers that Corepack has downloaded, and Yarn's archives, which never change. */
async function seedCaches(site: Site, hasBerry: boolean): Promise<string[]> {
  const corepack =
    site.shell["COREPACK_HOME"] || join(userDirectory(site, "XDG_CACHE_HOME", ".cache"), "node/corepack");
  const script = "services/manager/changes/setup/node/scripts/link-corepack.sh";
  if (existsSync(corepack)) await changeFiles(site, shellScript(script, corepack, join(site.scratch, "corepack")));
  const data = site.shell["XDG_DATA_HOME"];
  const from =
    site.shell["YARN_GLOBAL_FOLDER"] || (data ? join(data, "yarn/berry") : userDirectory(site, "", ".yarn/berry"));
  if (hasBerry) await tryCopy(site, { from, to: join(site.scratch, "yarn"), paths: ["cache"], mode: "links" });
  return [];
}

async function variables(site: Site): Promise<Variables> {
  const projects = nodeProjects(site);
  if (projects.length === 0) return {};
  const hasBerry = projects.some((project) => isBerry(site, project));
  const pnpm = {
    package_import_method: "clone-or-copy",
    enable_global_virtual_store: "false",
    // pnpm would take the copied files for outdated, and install them again before it runs a script.
    verify_deps_before_run: "false",
    ...(site.isSandboxed && { store_dir: join(site.scratch, "pnpm") }),
  };
  const result: Record<string, string> = {
    COREPACK_ENABLE_AUTO_PIN: "0",
    ...(hasBerry && { YARN_NM_MODE: "classic" }),
  };
  // pnpm 11 changed the prefix. npm warns about settings that it does not know.
  if (projects.some(({ tool }) => tool === "pnpm"))
    for (const [name, value] of Object.entries(pnpm))
      result[`npm_config_${name}`] = result[`pnpm_config_${name}`] = value;
  if (!site.isSandboxed) return result;
  await once(site, "node-caches", `${hasBerry}`, () => seedCaches(site, hasBerry));
  return {
    ...result,
    npm_config_cache: join(site.scratch, "npm"),
    COREPACK_HOME: join(site.scratch, "corepack"),
    [hasBerry ? "YARN_GLOBAL_FOLDER" : "YARN_CACHE_FOLDER"]: join(site.scratch, "yarn"),
  };
}

export const node: Ecosystem = {
  files: NODE_FILES,
  variables,
  install: installNode,
  build: buildNode,
  leaks: findNodeLeaks,
};
