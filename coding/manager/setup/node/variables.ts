/** The variables with which Node's package managers work in a worktree, and leave the user's caches unchanged. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { userDirectory } from "../../../setup/files.ts";
import { isBerry, nodeProjects } from "../../../setup/node-project.ts";
import { PLACEHOLDER, type Site, type Variables } from "../../../setup/site.ts";
import { shellScript } from "../../../../shared/core/scripts.ts";
import { changeFiles, once, tryCopy } from "../run.ts";
import { addonsOf, compilerVariables } from "./addons.ts";
import { unsetVariables } from "./settings-variables.ts";

/** Links the package managers that Corepack has downloaded, and Yarn's archives, which never change. */
async function seedCaches(site: Site, hasBerry: boolean): Promise<string[]> {
  const corepack =
    site.shell["COREPACK_HOME"] || join(userDirectory(site, "XDG_CACHE_HOME", ".cache"), "node/corepack");
  const script = "coding/manager/setup/node/scripts/link-corepack.sh";
  if (existsSync(corepack)) await changeFiles(site, shellScript(script, corepack, join(site.scratch, "corepack")));
  const data = site.shell["XDG_DATA_HOME"];
  const from =
    site.shell["YARN_GLOBAL_FOLDER"] || (data ? join(data, "yarn/berry") : userDirectory(site, "", ".yarn/berry"));
  if (hasBerry) await tryCopy(site, { from, to: join(site.scratch, "yarn"), paths: ["cache"], mode: "links" });
  return [];
}

export async function nodeVariables(site: Site): Promise<Variables> {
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
  const unset = projects.flatMap((project) => unsetVariables(site, project));
  const result: Record<string, string> = {
    ...Object.fromEntries(unset.map((name) => [name, PLACEHOLDER])),
    ...(projects.some((project) => addonsOf(site, project).length > 0) && (await compilerVariables(site))),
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
    ...(projects.some(({ tool }) => tool === "bun") && { BUN_INSTALL_CACHE_DIR: join(site.scratch, "bun") }),
    COREPACK_HOME: join(site.scratch, "corepack"),
    [hasBerry ? "YARN_GLOBAL_FOLDER" : "YARN_CACHE_FOLDER"]: join(site.scratch, "yarn"),
  };
}
