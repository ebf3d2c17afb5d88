/**
 * Compiles a project's own native addons from the worktree's source.
 *
 * Many packages fall back to JavaScript if their addon is missing, and hide a failed compilation. So the old addon is
 * deleted first, and tests that ran without one are not confirmed.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { findProgram, upwards } from "../../../setup/files.ts";
import { type NodeProject, type Package, dependenciesOf, withoutHookInstallers } from "../../../setup/node-project.ts";
import type { BuildFailure, Site, Variables } from "../../../setup/site.ts";
import { stableNodePath } from "../../../../shared/core/node-program.ts";
import { removePaths, runBuild, writeFile } from "../run.ts";

/** The tools other than node-gyp that build an addon, each with the file that it needs. */
const OTHER_BUILDERS = { "cmake-js": "CMakeLists.txt", "@napi-rs/cli": "Cargo.toml", "@neon-rs/cli": "Cargo.toml" };
/** npm puts the project's node-gyp on `PATH`, or else its own. */
const NODE_GYP = ["npm", "exec", "--call", "node-gyp rebuild"];

const tracks = (site: Site, { directory }: Package, name: string): boolean =>
  site.tracked.includes(join(directory, name));

export const addonsOf = (site: Site, { packages }: NodeProject): Package[] =>
  packages.filter(
    (each) =>
      tracks(site, each, "binding.gyp") ||
      Object.entries(OTHER_BUILDERS).some(
        ([tool, file]) => tool in dependenciesOf(each.manifest) && tracks(site, each, file),
      ),
  );

/** Makes node-gyp use the headers that came with Node, instead of downloading them. */
export async function compilerVariables(site: Site): Promise<Variables> {
  const { ok, stdout } = await site.run(["node", "--print", "process.execPath"]);
  const prefix = dirname(dirname(stableNodePath(stdout.trim())));
  return ok && existsSync(join(prefix, "include/node/node.h")) ? { npm_config_nodedir: prefix } : {};
}

function belongsTo(path: string, addon: Package, { packages }: NodeProject): boolean {
  const nearest = upwards(dirname(path)).find((above) => packages.some(({ directory }) => directory === above));
  return nearest === addon.directory;
}

/** Lists a package's untracked `.node` files in `root`, which is the worktree or the checkout. */
async function compiledFiles(site: Site, root: string, addon: Package, project: NodeProject): Promise<string[]> {
  const listing = ["git", "-C", root, "ls-files", "-z", "--others", "--exclude=node_modules", "--", "*.node"];
  const { stdout } = await site.run(listing, { cwd: site.path });
  return stdout.split("\0").filter((path) => path !== "" && belongsTo(path, addon, project));
}

type Compilation = {
  readonly failure: BuildFailure | undefined;
  /** Whether the package's own script succeeded without producing an addon. */
  readonly isOptional: boolean;
};

/** Runs the package's own script, and then node-gyp if that produced nothing. */
async function compile(site: Site, addon: Package, project: NodeProject): Promise<Compilation> {
  const usesGyp = tracks(site, addon, "binding.gyp");
  // Installers such as prebuild-install would otherwise download a released binary.
  const variables = { ...withoutHookInstallers(site), npm_config_build_from_source: "true" };
  const options = { cwd: join(site.path, addon.directory), variables };
  const script = (usesGyp ? ["install"] : ["install", "build"]).find((name) => name in addon.manifest.scripts);
  if (script !== undefined) {
    const failure = await runBuild(site, [...project.command, "run", script], options);
    if (failure !== undefined || (await compiledFiles(site, site.path, addon, project)).length > 0)
      return { failure, isOptional: false };
  }
  const failure = usesGyp ? await runBuild(site, NODE_GYP, options, "node-gyp rebuild") : undefined;
  return { failure, isOptional: script !== undefined || addon.manifest["gypfile"] === false };
}

export async function compileAddon(
  site: Site,
  addon: Package,
  project: NodeProject,
): Promise<BuildFailure | undefined> {
  const compiledOnce = join(site.scratch, "addons", addon.directory, "compiled");
  const old = await compiledFiles(site, site.path, addon, project);
  if (old.length > 0) await writeFile(site, compiledOnce, "");
  await removePaths(site, old);

  const { failure, isOptional } = await compile(site, addon, project);
  const hasCompiler = ["make", "cc"].every((program) => findProgram(site.shell, program) !== undefined);
  if (failure === undefined || (hasCompiler && !isOptional)) return failure;
  // If it never compiled on this machine, the change may not be at fault, and the tests may run without it.
  const hasCompiled =
    existsSync(compiledOnce) || (await compiledFiles(site, site.repository, addon, project)).length > 0;
  return hasCompiled ? failure : undefined;
}

/** Reports the addons that the tests may not have loaded from the worktree's source. */
export async function findUncompiledAddons(site: Site, project: NodeProject): Promise<string[]> {
  const found: string[] = [];
  for (const addon of addonsOf(site, project)) {
    const name = addon.manifest.name || addon.directory;
    if ((await compiledFiles(site, site.path, addon, project)).length === 0)
      found.push(`The native addon of ${name} was not compiled in the worktree.`);
    const committed = site.tracked.find((path) => path.endsWith(".node") && belongsTo(path, addon, project));
    // That loader prefers what was compiled here.
    if (committed !== undefined && !("node-gyp-build" in dependenciesOf(addon.manifest)))
      found.push(`The tests may load the committed ${committed} instead of the addon's source.`);
  }
  return found;
}
