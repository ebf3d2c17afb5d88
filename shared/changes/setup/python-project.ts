/** Finds the Python projects of a repository, their modules, and the environment in which the user runs them. */
import { existsSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { tryListFolder } from "../../core/files.ts";
import { enclosing, findProgram, projectDirectories, readText, upwards } from "./files.ts";
import type { Site } from "./site.ts";

export const PYTHON_FILES =
  /^(?:pyproject\.toml|setup\.(?:py|cfg)|tox\.ini|pytest\.ini|(?:uv|poetry)\.lock|[\w.-]{0,40}requirements[\w.-]{0,40}\.txt)$/;
const PACKAGE_FILES = /^(?:pyproject\.toml|setup\.(?:py|cfg))$/;
export const TEST_FILE = /^(?:test_\w*|\w*_test)\.py$/;
const NOT_SHIPPED =
  /^(?:tests?|testing|docs?|examples?|scripts|tools|benchmarks?|setup|conftest|noxfile|test_\w*|__\w+)$/;

/** `root` is the directory that must be on the search path, and `file` is the module's own. Both are relative. */
export type Module = { readonly name: string; readonly root: string; readonly file: string };

/** Lists the directories of the projects. That in which commands run needs no manifest if it has tests. */
export function pythonProjects(site: Site): string[] {
  const sources = site.tracked.filter((path) => path.endsWith(".py"));
  if (sources.length === 0) return [];
  const tests = sources.filter((path) => TEST_FILE.test(basename(path))).map((path) => dirname(path));
  const configured = projectDirectories(site, PYTHON_FILES);
  const around = enclosing(site).filter(
    (directory) =>
      configured.includes(directory) || [".", "test", "tests"].some((name) => tests.includes(join(directory, name))),
  );
  const nested = configured.filter((directory) => virtualEnvironmentIn(join(site.repository, directory)) !== undefined);
  return [...new Set([...around, ...projectDirectories(site, PACKAGE_FILES), ...nested])];
}

const settingsOf = (site: Site, project: string): string =>
  ["pyproject.toml", "setup.cfg", "setup.py"].map((name) => readText(site.path, join(project, name))).join("\n");

/** Lists the projects' top-level modules and packages, and the packages in their namespace packages. */
export function modulesOf(site: Site, projects: readonly string[]): Module[] {
  const sources = new Set(site.tracked.filter((path) => path.endsWith(".py")));
  const isPackage = (directory: string): boolean => sources.has(join(directory, "__init__.py"));
  const roots = projects.flatMap((project) => {
    const declared = /(?:\bwhere|\bfrom|""|''|^ {1,8})\s{0,4}[=:] {0,4}\[?["']?([\w/-]{1,80})/gm;
    const names = [...settingsOf(site, project).matchAll(declared)].slice(0, 20).map((match) => match[1] ?? "");
    return [...new Set(["src", "lib", "python", ...names, "."].map((name) => join(project, name)))];
  });
  const candidates = new Set(roots.filter((root) => !isPackage(root) && !/^tests?$/.test(basename(root))));
  const modules = new Map<string, Module>();
  for (const file of sources) {
    const path = basename(file) === "__init__.py" ? dirname(file) : file.slice(0, -".py".length);
    const parent = dirname(path);
    const isImportable = isPackage(path) || basename(dirname(parent)) === "src";
    const isInNamespace = isImportable && !candidates.has(parent) && !isPackage(parent);
    const root = isInNamespace ? dirname(parent) : parent;
    const parts = relative(root, path).split("/");
    if (!candidates.has(root) || parts.some((part) => NOT_SHIPPED.test(part) || !/^\w+$/.test(part))) continue;
    modules.set(file, { name: parts.join("."), root, file });
  }
  return [...modules.values()];
}

/**
 * Lists the modules that are meant when code in `directory` imports their names: those of the projects around it, and
 * those after which another project is named. Any other may share its name with an unrelated package.
 */
export function ownModules(site: Site, projects: readonly string[], directory: string): Module[] {
  const around = upwards(directory).filter((each) => projects.includes(each));
  const others = projects.filter((each) => !around.includes(each) && !/(?:^|\/)tests?\//.test(each));
  const normal = (name: string): string => name.toLowerCase().replaceAll(/[-.]/g, "_");
  const names = new Set(
    others.map((each) => normal(/\bname ?= ?["']?([\w.-]+)/.exec(settingsOf(site, each))?.[1] ?? "")),
  );
  const own = around.flatMap((project) => modulesOf(site, [project]));
  const isNamed = ({ name }: Module): boolean => names.has(normal(name)) && !own.some((each) => each.name === name);
  return [...own, ...modulesOf(site, others).filter(isNamed)];
}

const isVirtualEnvironment = (path: string): boolean =>
  existsSync(join(path, "pyvenv.cfg")) && existsSync(join(path, "bin/python"));

/** Returns the name of the virtual environment in a directory. */
export const virtualEnvironmentIn = (directory: string): string | undefined =>
  [".venv", "venv", ...tryListFolder(directory)].find((name) => isVirtualEnvironment(join(directory, name)));

export function activeEnvironment(shell: NodeJS.ProcessEnv): string | undefined {
  const python = findProgram(shell, "python");
  return [shell["VIRTUAL_ENV"], python && dirname(dirname(python))].find((path) => path && isVirtualEnvironment(path));
}

export const usesUv = (directory: string, shell: NodeJS.ProcessEnv): boolean =>
  existsSync(join(directory, "uv.lock")) && findProgram(shell, "uv") !== undefined;
