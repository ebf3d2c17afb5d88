/*
 * npm's `prepare` hook. It builds the package when it is packed, published, or installed from a clone or a git URL.
 *
 * npm also runs the hook for `npm ci` and `npx cotal` in a checkout. A checkout runs the source and may lack the
 * development dependencies, so nothing is built there.
 */
import "../cli/require-node.js";
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";

const ROOT = resolve(import.meta.dirname, "..");
const { env } = process;
const isGlobal = env.npm_config_global === "true" || env.npm_config_location === "global";
const isOwnProject = env.npm_config_local_prefix !== undefined && resolve(env.npm_config_local_prefix) === ROOT;
const needsBuild = isGlobal || !isOwnProject || !["ci", "install", "exec"].includes(env.npm_command);

// npm would report success, but leave a link to a temporary clone that it then deletes.
if (isGlobal && env._PACOTE_NO_PREPARE_ !== undefined && env.npm_config_install_links !== "true") {
  console.error("npm cannot install this git URL globally. Run npm pack URL, and install the tarball that it writes.");
  process.exit(1);
}

// For these, npm does not install the tools of the build first.
if (isGlobal || (needsBuild && !existsSync(join(ROOT, "node_modules")))) {
  const local = ["--no-global", "--location=project", "--no-dry-run", "--no-save"];
  run("npm", "install", ...local, "--include=dev", "--include=optional", "--ignore-scripts", "--no-audit", "--no-fund");
}

if (needsBuild) run(process.execPath, join(ROOT, "scripts", "build.ts"));

/**
 * Leaves standard output to npm, which prints the tarball's name there.
 * @param {string} program
 * @param {string[]} args
 */
function run(program, ...args) {
  // npm accepts this setting only for a global installation.
  const inherited = { ...env, npm_config_allow_scripts: undefined };
  const { status, error } = spawnSync(program, args, { cwd: ROOT, env: inherited, stdio: ["ignore", 2, 2] });
  if (error !== undefined) throw error;
  if (status !== 0) process.exit(status ?? 1);
}
