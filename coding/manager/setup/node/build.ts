/** Rebuilds what a Node project's tests load instead of its source, and finds packages that come from elsewhere. */
import { existsSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { tryListFolder } from "../../../../shared/core/files.ts";
import { isWithin } from "../../../../shared/core/paths.ts";
import { isInCheckout, readText, tryRealPath, upwards, withoutFinalSlash } from "../../../setup/files.ts";
import {
  type NodeProject,
  type Package,
  dependenciesOf,
  nodeProjects,
  withoutHookInstallers,
} from "../../../setup/node-project.ts";
import { copy, ignoredAmong, removePaths, runBuild } from "../run.ts";
import { addonsOf, compileAddon } from "./addons.ts";
import type { BuildFailure, Site } from "../../../setup/site.ts";

/** A command that installs Git hooks, such as `husky install` or `git config core.hooksPath hooks`. */
const HOOK_INSTALLER = /husky|lefthook|git-?hooks|hooksPath|pre-commit|install[-_:]?hooks|hooks[-_:]?install|is-ci/i;

/** Splits `husky && tsc; cp a b` into its commands. */
const COMMAND_SEPARATOR = /&&|;/;
/** Quotes, subshells and compound commands, as in `if [ -d .git ]; then husky; fi`. */
const COMPLEX_SYNTAX = /["'`(]|\b(?:then|do)\b/;
/** Matches `npm run build` and `yarn build`, but not `npm run build:docs`. */
const RUNS_BUILD = /\b(?:run|yarn|pnpm) build(?![\w:-])/;

const USUAL_OUTPUTS = ["dist", "build", "lib", "out"];

const namesUsedBy = ({ manifest }: Package): string[] =>
  Object.keys({ ...manifest.peerDependencies, ...dependenciesOf(manifest) });

/** Puts each package after those that it depends on, and the root last. */
function inBuildOrder([root, ...members]: readonly Package[]): Package[] {
  const byName = new Map(members.map((member) => [member.manifest.name, member]));
  const [visited, ordered] = [new Set<Package>(), [] as Package[]];
  const visit = (member: Package | undefined): void => {
    if (member === undefined || visited.has(member)) return;
    visited.add(member);
    for (const name of namesUsedBy(member)) visit(byName.get(name));
    ordered.push(member);
  };
  for (const member of [...members, root]) visit(member);
  return ordered;
}

const stringsIn = (value: unknown, depth = 6): string[] => {
  if (typeof value === "string") return [value];
  if (typeof value !== "object" || value === null || depth === 0) return [];
  return Object.values(value).flatMap((each) => stringsIn(each, depth - 1));
};

/** Lists the outermost untracked paths that hold a package's entry points, such as its `dist`. */
function outputsOf({ directory, manifest }: Package, tracked: ReadonlySet<string>): string[] {
  const entries = stringsIn(["main", "module", "types", "bin", "exports"].map((field) => manifest[field]));
  const outputs = entries.flatMap((entry) => {
    const withoutWildcard = entry.includes("*") ? dirname(`${entry.split("*")[0]}_`) : entry;
    const path = withoutFinalSlash(join(directory, withoutWildcard));
    if (path.startsWith("..") || path.includes("node_modules") || tracked.has(`${path}.js`)) return [];
    const output = upwards(path).findLast((above) => !tracked.has(above));
    return output === undefined ? [] : output === path ? [output, `${output}/`] : `${output}/`;
  });
  return [...new Set(outputs)];
}

/** Lists the packages of the repository that were installed as copies, as pnpm and Yarn do for `file:`. */
function installedCopies(site: Site, { packages }: NodeProject): { source: string; installed: string }[] {
  return packages.flatMap(({ directory, manifest }) =>
    Object.entries(dependenciesOf(manifest)).flatMap(([name, version]) => {
      const local = version.startsWith("file:")
        ? join(directory, version.slice("file:".length))
        : version.startsWith("workspace:") && packages.find((each) => each.manifest.name === name)?.directory;
      if (!local || !existsSync(join(site.path, local, "package.json")) || local.startsWith("..")) return [];
      const installed = upwards(directory)
        .map((above) => tryRealPath(join(site.path, above, "node_modules", name)))
        .find((path) => path !== undefined);
      const isCopy = installed !== undefined && relative(site.path, installed).includes("node_modules/");
      return isCopy && isWithin(site.path, installed) ? { source: join(site.path, local), installed } : [];
    }),
  );
}

async function refreshCopies(site: Site, project: NodeProject): Promise<void> {
  for (const { source, installed } of installedCopies(site, project)) {
    const names = new Set([source, installed].flatMap((directory) => tryListFolder(directory)));
    const paths = [...names].filter((name) => !["node_modules", ".git"].includes(name));
    await removePaths(
      site,
      paths.map((name) => join(installed, name)),
    );
    await copy(site, { from: source, to: installed, paths });
  }
}

/** Returns the command that runs a script without its hook installers, or nothing if that is all it has. */
function scriptCommand(site: Site, project: NodeProject, { directory, manifest }: Package, name: string): string[][] {
  const script = manifest.scripts[name];
  if (!script) return [];
  if (name === "build" || !HOOK_INSTALLER.test(script)) return [[...project.command, "run", name]];
  // A script with other operators cannot be split safely, so its installers are only switched off.
  const rest = script.split(COMMAND_SEPARATOR).filter((part) => !HOOK_INSTALLER.test(part));
  if (rest.every((part) => part.trim() === "")) return [];
  if (COMPLEX_SYNTAX.test(script)) return script.startsWith("node -e ") ? [] : [[...project.command, "run", name]];
  const programs = upwards(directory).map((above) => join(site.path, above, "node_modules/.bin"));
  return [["sh", "-c", `PATH="$0:$PATH"; ${rest.filter((part) => part.trim()).join("&&")}`, programs.join(":")]];
}

async function buildProject(site: Site, project: NodeProject): Promise<BuildFailure | undefined> {
  const directories = new Set(site.tracked.map((path) => dirname(path)));
  const tracked = new Set([...site.tracked, ...[...directories].flatMap(upwards)]);
  const imported = new Set(project.packages.flatMap(namesUsedBy));
  const packages = inBuildOrder(project.packages);
  const candidates = packages.map((each) => {
    const outputs = outputsOf(each, tracked);
    const isBuilt = outputs.some((path) => [site.repository, site.path].some((root) => existsSync(join(root, path))));
    // An agent may have built what the tests import by its path, and then have changed the source.
    const earlier = USUAL_OUTPUTS.map((name) => join(each.directory, name, "/")).filter(
      (path) =>
        "build" in each.manifest.scripts && !tracked.has(path.slice(0, -1)) && existsSync(join(site.path, path)),
    );
    return [...(isBuilt || imported.has(each.manifest.name) ? outputs : []), ...earlier];
  });
  const ignored = await ignoredAmong(site, candidates.flat());
  const stale: string[] = [];
  const commands: { directory: string; name: string; command: string[] }[] = [];
  let needsRootBuild = false;
  for (const [index, each] of packages.entries()) {
    const { directory, manifest } = each;
    const outputs = candidates[index]?.filter((path) => ignored.includes(path)) ?? [];
    const hasBuild = "build" in manifest.scripts;
    const isBuiltByRoot =
      !hasBuild && !("prepare" in manifest.scripts) && "build" in (packages.at(-1)?.manifest.scripts ?? {});
    needsRootBuild ||= outputs.length > 0 && isBuiltByRoot;
    const needsBuild = outputs.length > 0 || (needsRootBuild && directory === project.root);
    const preparesByBuilding = RUNS_BUILD.test(manifest.scripts["prepare"] ?? "");
    const scripts = ["postinstall", "prepare", ...(needsBuild && !preparesByBuilding ? ["build"] : [])];
    for (const name of scripts)
      commands.push(...scriptCommand(site, project, each, name).map((command) => ({ directory, name, command })));
    // A compiler leaves the output of a deleted file, and skips its work if its own record is still there.
    if (outputs.length > 0 && (hasBuild || isBuiltByRoot || "prepare" in manifest.scripts))
      stale.push(
        ...outputs,
        ...tryListFolder(join(site.path, directory)).flatMap((name) =>
          name.endsWith(".tsbuildinfo") ? join(directory, name) : [],
        ),
      );
  }
  if (stale.length > 0) {
    const clean = ["git", "--literal-pathspecs", "clean", "-fdXq", "--", ...stale];
    const failure = await runBuild(site, clean, { cwd: site.path }, "git clean");
    if (failure !== undefined) return failure;
  }
  for (const addon of addonsOf(site, project)) {
    const failure = await compileAddon(site, addon, project);
    if (failure !== undefined) return failure;
  }
  for (const { directory, name, command } of commands) {
    await refreshCopies(site, project);
    // A build may read Git's settings.
    const variables = { ...withoutHookInstallers(site), ...(name === "build" && { GIT_CONFIG: "" }) };
    const label = `${project.tool} run ${name}${directory === "." ? "" : ` in ${directory}`}`;
    const failure = await runBuild(site, command, { cwd: join(site.path, directory), variables }, label);
    if (failure !== undefined) return failure;
  }
  await refreshCopies(site, project);
  return undefined;
}

export async function buildNode(site: Site): Promise<BuildFailure | undefined> {
  for (const project of nodeProjects(site)) {
    const failure = await buildProject(site, project);
    if (failure !== undefined) return failure;
  }
  return undefined;
}

const packageNamesIn = (modules: string): string[] =>
  tryListFolder(modules).flatMap((name) =>
    name.startsWith("@") ? tryListFolder(join(modules, name)).map((inner) => `${name}/${inner}`) : name,
  );

export function findNodeLeaks(site: Site): string[] {
  const projects = nodeProjects(site);
  if (projects.length === 0) return [];
  const leaks: string[] = [];
  const inside = new Set(projects.flatMap(({ packages }) => packages.flatMap(({ directory }) => upwards(directory))));
  // Node also searches the directories above the worktree, for the names that the worktree does not have.
  const provided = new Set<string>();
  for (const directory of [...[...inside].map((each) => join(site.path, each)), ...upwards(dirname(site.path))]) {
    const modules = join(directory, "node_modules");
    for (const name of packageNamesIn(modules)) {
      if (isWithin(site.path, directory)) provided.add(name);
      else if (provided.has(name)) continue;
      const real = tryRealPath(join(modules, name));
      if (real !== undefined && isInCheckout(site, real) && !relative(site.repository, real).includes("node_modules"))
        leaks.push(`Node loads ${name} from ${real}, which is in your checkout.`);
    }
  }
  for (const { source, installed } of projects.flatMap((project) => installedCopies(site, project))) {
    const files = site.tracked.map((path) => join(site.path, path)).filter((path) => isWithin(source, path));
    const isOutdated = files
      .map((path) => relative(source, path))
      .some(
        (file) =>
          file !== "package.json" &&
          existsSync(join(installed, file)) &&
          readText(installed, file) !== readText(source, file),
      );
    if (isOutdated)
      leaks.push(`${relative(site.path, installed)} is an outdated copy of ${relative(site.path, source)}.`);
  }
  return leaks;
}
