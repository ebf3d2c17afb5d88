/** Finds the Python projects of a repository, their modules, and the environment in which the user runs them. */
import { existsSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { tryListFolder } from "../../shared/core/files.ts";
import { enclosing, findProgram, projectDirectories, upwards } from "./files.ts";
import { declaredSourceDirectories, projectName } from "./python-manifests.ts";
import type { Site } from "./site.ts";

/** Manifests, lockfiles and test settings, such as `pyproject.toml`, `uv.lock` and `requirements-dev.txt`. */
export const PYTHON_FILES =
  /^(?:pyproject\.toml|setup\.(?:py|cfg)|tox\.ini|pytest\.ini|Pipfile|(?:uv|poetry|pdm|Pipfile)\.lock|[\w.-]{0,40}requirements[\w.-]{0,40}\.txt)$/;
/** The files that make a directory installable, such as `setup.py`. */
const PACKAGE_FILES = /^(?:pyproject\.toml|setup\.(?:py|cfg))$/;
/** Matches `test_add.py` and `add_test.py`. */
export const TEST_FILE = /^(?:test_\w*|\w*_test)\.py$/;
/** Modules that an installation leaves out, such as `tests`, `conftest` and `__main__`. */
const NOT_SHIPPED =
  /^(?:tests?|testing|docs?|examples?|scripts|tools|benchmarks?|setup|conftest|noxfile|test_\w*|__\w+)$/;
/** A part of a name that Python can import: `my_app`, but not `my-app`. */
const MODULE_NAME = /^\w+$/;
/** A path below a test directory, such as `tests/sample`. */
const BELOW_TESTS = /(?:^|\/)tests?\//;
/** The project `My-App.core` has the module `my_app_core`. */
const NAME_SEPARATORS = /[-.]/g;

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

/** Lists the projects' top-level modules and packages, and the packages in their namespace packages. */
export function modulesOf(site: Site, projects: readonly string[]): Module[] {
  const sources = new Set(site.tracked.filter((path) => path.endsWith(".py")));
  const isPackage = (directory: string): boolean => sources.has(join(directory, "__init__.py"));
  const roots = projects.flatMap((project) => {
    const names = declaredSourceDirectories(site.path, project);
    return [...new Set(["src", "lib", "python", ...names, "."].map((name) => join(project, name)))];
  });
  const candidates = new Set(roots.filter((root) => !isPackage(root) && !["test", "tests"].includes(basename(root))));
  const modules = new Map<string, Module>();
  for (const file of sources) {
    const path = basename(file) === "__init__.py" ? dirname(file) : file.slice(0, -".py".length);
    const parent = dirname(path);
    const isImportable = isPackage(path) || basename(dirname(parent)) === "src";
    const isInNamespace = isImportable && !candidates.has(parent) && !isPackage(parent);
    const root = isInNamespace ? dirname(parent) : parent;
    const parts = relative(root, path).split("/");
    if (!candidates.has(root) || parts.some((part) => NOT_SHIPPED.test(part) || !MODULE_NAME.test(part))) continue;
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
  const others = projects.filter((each) => !around.includes(each) && !BELOW_TESTS.test(each));
  const normal = (name: string): string => name.toLowerCase().replaceAll(NAME_SEPARATORS, "_");
  const names = new Set(others.map((each) => normal(projectName(site.path, each) ?? "")));
  const own = around.flatMap((project) => modulesOf(site, [project]));
  const isNamed = ({ name }: Module): boolean => names.has(normal(name)) && !own.some((each) => each.name === name);
  return [...own, ...modulesOf(site, others).filter(isNamed)];
}

export const isVirtualEnvironment = (path: string): boolean =>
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
