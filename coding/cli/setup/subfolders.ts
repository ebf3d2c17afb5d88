/** Finds the packages below a project's root whose tests the root's own command does not run, such as `web`. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { SAMPLES, readText } from "../../setup/files.ts";
import { workspaceRoot } from "../../setup/node-project.ts";
import { unlessFailing } from "../../../shared/core/files.ts";
import { parseToml } from "../../../shared/core/toml.ts";
import { ignoredAmong } from "../task/checkout.ts";
import { type ManifestTests, manifestTests } from "./manifest-tests.ts";
import { packageAt } from "./package.ts";

/** Deep enough for `apps/web`. */
const MAX_DEPTH = 2;
const MAX_FOLDERS = 500;
/** Hidden folders, and those whose manifests are for the tests or the manual of the package above. */
const NOT_A_PACKAGE = /^(?:\..*|tests?|docs?|venv)$/;
/** From the root, these build the modules below it too. */
const INCLUDES_MODULES = ["maven", "gradle", "cmake", "meson"];

type PackageTests = { readonly path: string; readonly tests: ManifestTests };

/** `ofRoot` are the root's own test commands. */
export function testsInSubfolders(
  project: string,
  ofRoot: readonly ManifestTests[],
  shell: NodeJS.ProcessEnv,
): PackageTests[] {
  const found: PackageTests[] = ofRoot.map((tests) => ({ path: ".", tests }));
  for (const path of foldersBelow(project)) {
    for (const tests of manifestTests(packageAt(join(project, path), shell), false))
      if (!found.some((outer) => includes(project, outer, { path, tests }))) found.push({ path, tests });
  }
  return found.slice(ofRoot.length);
}

/** Lists outer folders first. */
function foldersBelow(project: string): string[] {
  const subfoldersOf = (parent: string): string[] =>
    (unlessFailing(() => readdirSync(join(project, parent), { withFileTypes: true })) ?? [])
      .filter((entry) => entry.isDirectory() && !NOT_A_PACKAGE.test(entry.name) && !SAMPLES.test(`${entry.name}/`))
      .map(({ name }) => join(parent, name));
  const folders: string[] = [];
  let level = ["."];
  for (let depth = 0; depth < MAX_DEPTH; depth += 1) {
    const all = level.flatMap(subfoldersOf).slice(0, MAX_FOLDERS);
    const ignored = new Set(ignoredAmong(project, all));
    level = all.filter((path) => !ignored.has(path));
    folders.push(...level);
  }
  return folders;
}

/** Whether the command of an outer package also tests an inner one. */
function includes(project: string, outer: PackageTests, inner: PackageTests): boolean {
  const { tool } = inner.tests;
  const isAbove = outer.path === "." || inner.path.startsWith(`${outer.path}/`);
  if (!isAbove || outer.tests.tool !== tool) return false;
  if (tool === "node") return workspaceRoot(project, inner.path) === outer.path;
  if (tool === "cargo") return "workspace" in parseToml(readText(project, join(outer.path, "Cargo.toml")));
  return INCLUDES_MODULES.includes(tool);
}
