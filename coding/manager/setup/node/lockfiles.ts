/** Compares an existing `node_modules` with a project's manifests and lockfile. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import satisfies from "semver/functions/satisfies.js";
import validRange from "semver/ranges/valid.js";
import { z } from "zod";
import { MAX_LOCKFILE_BYTES, digestFiles, readText, upwards } from "../../../setup/files.ts";
import { type NodeProject, TOOLS, type Tool, dependenciesOf, readManifest } from "../../../setup/node-project.ts";
import type { Site } from "../../../setup/site.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";

/** A patch to a dependency, such as `patches/ms+2.1.3.patch`. */
const PATCH_FILE = /(?:^|\/)patches\/.*\.patch$/;
/** The address in a line of Yarn 1's lockfile, such as `  resolved "https://example.com/ms-2.1.3.tgz"`. */
const YARN_RESOLVED = /(?<=^ {2}resolved ")[^"\n]+/gm;
const TOOL_NAMES = Object.keys(TOOLS) as Tool[];

const hasAny = (directory: string, names: readonly string[]): boolean =>
  names.some((name) => existsSync(join(directory, name)));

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

export function npmEntries(text: string): Map<string, z.infer<typeof Entry>> {
  const { packages, dependencies = {} } = NpmLock.safeParse(parseJson(text)).data ?? {};
  const old = Object.entries(dependencies).map(([name, entry]) => [`node_modules/${name}`, entry] as const);
  return new Map((packages ? Object.entries(packages) : old).filter(([path]) => path.includes("node_modules/")));
}

/** Whether the checkout has the dependency of the package in `directory`, in a version that `range` allows. */
function isInstalled(site: Site, directory: string, name: string, range: string): boolean {
  const installed = upwards(directory)
    .map((above) => join(site.repository, above, "node_modules", name))
    .find((path) => existsSync(path));
  if (installed === undefined) return false;
  const { version } = readManifest(installed, ".");
  // A range such as `workspace:*` or a Git address says nothing about the version.
  if (typeof version !== "string" || validRange(range) === null) return true;
  return satisfies(version, range, { includePrerelease: true });
}

const lockingTools = (directory: string): Tool[] =>
  TOOL_NAMES.filter((tool) => hasAny(directory, TOOLS[tool].lockfiles));
const installingTools = (modules: string): Tool[] => TOOL_NAMES.filter((tool) => hasAny(modules, TOOLS[tool].markers));

/** Whether the checkout's installation is what the worktree's manifests and lockfile describe. */
export function isCheckoutCurrent(site: Site, { root, packages, tool }: NodeProject): boolean {
  const hasDependencies = packages.every(({ directory, manifest }) => {
    const theirs = readManifest(site.repository, directory);
    const required = Object.entries({ ...manifest.devDependencies, ...manifest.dependencies });
    return (
      isDeepStrictEqual(dependenciesOf(manifest), dependenciesOf(theirs)) &&
      ["overrides", "resolutions", "pnpm"].every((key) => isDeepStrictEqual(manifest[key], theirs[key])) &&
      required.every(([name, range]) => isInstalled(site, directory, name, range))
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
  const locking = lockingTools(join(site.path, root));
  if (locking.length === 0) return true;
  // Bun will correct the copy, unless another tool made it.
  if (tool === "bun" && locking.includes("bun")) return installingTools(modules).length === 0;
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

/** Reports a `node_modules` that was made by a tool that does not read the project's lockfile. */
export function findIgnoredLockfile(site: Site, { root }: NodeProject): string[] {
  const directory = join(site.path, root);
  const [locking, installing] = [lockingTools(directory), installingTools(join(directory, "node_modules"))];
  const isYarn1 = readText(directory, "yarn.lock", MAX_LOCKFILE_BYTES).includes("# yarn lockfile v1");
  const readsLockfile = (tool: Tool): boolean => locking.includes(tool) || (tool === "npm" && isYarn1);
  const [wanted, used] = [locking[0], installing[0]];
  if (wanted === undefined || used === undefined || installing.some(readsLockfile)) return [];
  return [`The dependencies were installed by ${used}, which does not read ${wanted}'s lockfile. Install ${wanted}.`];
}
