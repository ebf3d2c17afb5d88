/** Reads a Python project's `pyproject.toml`, `setup.cfg`, `setup.py` and lockfile. */
import { basename, join } from "node:path";
import { z } from "zod";
import { parseJson } from "../../shared/core/contract/json.ts";
import { keysAndStrings, parseToml } from "../../shared/core/toml.ts";
import { MAX_LOCKFILE_BYTES, readText } from "./files.ts";

/** A value of the wrong type counts as absent. The project's own tools report it. */
const lenient = <T extends z.ZodType>(schema: T) => schema.optional().catch(undefined);
const table = <T extends z.ZodRawShape>(shape: T) => lenient(z.looseObject(shape));
const Text = lenient(z.string());
const Texts = lenient(z.array(z.string()));

const Pyproject = z.looseObject({
  project: table({ name: Text, dynamic: Texts }),
  tool: table({
    poetry: table({ name: Text, packages: lenient(z.array(z.object({ from: Text }))) }),
    setuptools: table({ "package-dir": table({ "": Text }), packages: table({ find: table({ where: Texts }) }) }),
  }),
});
export type Pyproject = z.infer<typeof Pyproject>;

const TomlLockfile = z.object({ package: z.array(z.object({ name: z.string(), version: Text })).catch([]) });
const PipfileSection = z.record(z.string(), z.object({ version: Text })).catch({});
const PipfileLock = z.object({ default: PipfileSection, develop: PipfileSection }).catch({ default: {}, develop: {} });
export type LockedPackage = { readonly name: string; readonly version?: string | undefined };

/** The source directory in `where = src`, `package_dir={"": "src"}`, or the indented `=src` of a `package_dir`. */
const SOURCE_DIRECTORY = /(?:\bwhere|\bfrom|""|''|^ {1,8})\s{0,4}[=:] {0,4}\[?["']?([\w/-]{1,80})/gm;
/** The project's name in `name = sample` or `name="sample"`. */
const PROJECT_NAME = /\bname ?= ?["']?([\w.-]+)/;
/** A setting or build backend that compiles code, as in `ext_modules=[...]` or `requires = ["maturin"]`. */
const COMPILES = /ext[_-]modules|rust_extensions|maturin|mesonpy|scikit[_-]build/;
/** A setting with which a build writes a module, as in `version-file = "src/app/_version.py"`. */
const WRITES_VERSION = /^(?:version[_-]file|write_to)$/;
const MAX_SOURCE_DIRECTORIES = 20;

/** In each function, `project` is a directory relative to `root`. */
export const readPyproject = (root: string, project: string): Pyproject =>
  Pyproject.parse(parseToml(readText(root, join(project, "pyproject.toml"))));

const setuptoolsText = (root: string, project: string): string =>
  ["setup.cfg", "setup.py"].map((name) => readText(root, join(project, name))).join("\n");

/** Lists the directories in which the project says that its packages are. */
export function declaredSourceDirectories(root: string, project: string): string[] {
  const { setuptools, poetry } = readPyproject(root, project).tool ?? {};
  const directories = [
    setuptools?.["package-dir"]?.[""],
    ...(setuptools?.packages?.find?.where ?? []),
    ...(poetry?.packages ?? []).map(({ from }) => from),
    ...[...setuptoolsText(root, project).matchAll(SOURCE_DIRECTORY)].map((match) => match[1]),
  ];
  return directories.filter((directory) => directory !== undefined).slice(0, MAX_SOURCE_DIRECTORIES);
}

export function projectName(root: string, project: string): string | undefined {
  const pyproject = readPyproject(root, project);
  return (
    pyproject.project?.name ?? pyproject.tool?.poetry?.name ?? PROJECT_NAME.exec(setuptoolsText(root, project))?.[1]
  );
}

export function hasExtensionModules(root: string, project: string): boolean {
  const settings = [readText(root, join(project, "setup.py")), ...keysAndStrings(readPyproject(root, project))];
  return settings.some((text) => COMPILES.test(text));
}

/** Whether only an installer can tell what the project requires, or write all of its modules. */
export function needsInstallation(root: string, project: string): boolean {
  const pyproject = readPyproject(root, project);
  return (
    readText(root, join(project, "setup.py")).includes("install_requires") ||
    pyproject.project?.dynamic?.includes("dependencies") === true ||
    keysAndStrings(pyproject).some((text) => WRITES_VERSION.test(text))
  );
}

/** Lists the packages of a lockfile of uv, Poetry, PDM or Pipenv. One name may have a version for each platform. */
export function lockedPackages(root: string, lockfile: string): LockedPackage[] {
  const text = readText(root, lockfile, MAX_LOCKFILE_BYTES);
  if (basename(lockfile) !== "Pipfile.lock") return TomlLockfile.parse(parseToml(text)).package;
  const sections = PipfileLock.parse(parseJson(text));
  const entries = Object.entries({ ...sections.develop, ...sections.default });
  return entries.map(([name, { version }]) => ({ name, version: version?.replace("==", "") }));
}

/** Returns the parts of a `pyproject.toml` that say what must be installed, for comparison. */
export function dependenciesInPyproject(text: string): unknown[] {
  const { project: standard, tool, "dependency-groups": groups } = Pyproject.parse(parseToml(text));
  return [
    groups,
    ...["dependencies", "optional-dependencies"].map((key) => standard?.[key]),
    ...["dependencies", "dev-dependencies", "group"].map((key) => tool?.poetry?.[key]),
  ];
}

/** Returns the same for all of a project's manifests. */
export const declaredDependencies = (root: string, project: string): unknown[] => [
  ...dependenciesInPyproject(readText(root, join(project, "pyproject.toml"))),
  parseToml(readText(root, join(project, "Pipfile"))),
];
