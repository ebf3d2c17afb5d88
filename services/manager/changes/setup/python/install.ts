/** Gives a worktree a Python environment that has the user's packages, but the worktree's copy of the project. */
import { existsSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { z } from "zod";
import type { ExecResult } from "../../../../../shared/changes/contract/workspace.ts";
import { parseJson } from "../../../../../shared/core/contract/json.ts";
import { keepStart } from "../../../../../shared/core/contract/shorten.ts";
import { tryListFolder } from "../../../../../shared/core/files.ts";
import { isWithin } from "../../../../../shared/core/paths.ts";
import {
  digestFiles,
  enclosing,
  findProgram,
  isInCheckout,
  nearestOf,
  readText,
  trackedFiles,
  tryRealPath,
} from "../../../../../shared/changes/setup/files.ts";
import { hasExtensionModules } from "../../../../../shared/changes/setup/python-manifests.ts";
import {
  type Module,
  PYTHON_FILES,
  activeEnvironment,
  modulesOf,
  ownModules,
  pythonProjects,
  usesUv,
  virtualEnvironmentIn,
} from "../../../../../shared/changes/setup/python-project.ts";
import { CREATE_OVERLAY, LIST_MISSING, LOCATE_MODULES, PUT_SOURCE_FIRST } from "../python-scripts.ts";
import { DECLARE_SETUP, copy, copyIgnored, ignoreDirectories, once, requireSuccess, runScript } from "../run.ts";
import type { Ecosystem, RunOptions, Setup, Site } from "../../../../../shared/changes/setup/site.ts";

const NEXT = `activate a working virtual environment, or ${DECLARE_SETUP}`;
const RELOCATED = String.raw`/pyvenv\.cfg$|/bin/[^/]+$|/site-packages/(?:[^/]+\.(?:pth|egg-link)|_[^/]+\.py|[^/]+/direct_url\.json)$`;
const MAX_MODULES = 500;
const Located = z.object({ origins: z.record(z.string(), z.string()), path: z.array(z.string()) });

const runPython = (
  site: Site,
  python: string,
  script: string,
  settings: object,
  options?: RunOptions,
): Promise<ExecResult> => site.run([python, "-B", "-c", script, JSON.stringify(settings)], options);

/** Ignores what a `sitecustomize` module printed first. */
const resultOf = ({ stdout }: ExecResult): unknown => parseJson(stdout.trimEnd().split("\n").at(-1) ?? "");

/** pyenv's shims choose a version by a file that the worktree may not have. */
const asInCheckout = (site: Site): RunOptions => ({
  variables: { PATH: site.shell["PATH"] ?? "", PYENV_DIR: join(site.repository, relative(site.path, site.directory)) },
});

async function createOverlay(site: Site, python: string, overlay: string): Promise<string[]> {
  await runScript(site, 'rm -rf "$1"', [overlay]);
  const settings = { overlay, checkout: site.repository, worktree: site.path };
  requireSuccess(await runPython(site, python, CREATE_OVERLAY, settings, asInCheckout(site)), python, NEXT);
  return [`Created a virtual environment with the packages of ${python}`];
}

/** Gives the worktree its own version of a virtual environment in the checkout. */
function mirrorEnvironment(site: Site, path: string): Promise<string[]> {
  const source = join(site.repository, path);
  const isMissing = !existsSync(join(site.path, path, "pyvenv.cfg"));
  return once(
    site,
    `venv-${digestFiles(site.path, [], path)}`,
    "copied",
    async () => {
      // The scripts in a linked environment name its real path.
      if (tryRealPath(source) !== source) return createOverlay(site, join(source, "bin/python"), join(site.path, path));
      const request = { from: site.repository, to: site.path, paths: [path], replaces: true, keepsTimes: true };
      await copy(site, { ...request, rewrite: RELOCATED });
      return [`Copied ${path} from your checkout`];
    },
    isMissing,
  );
}

/** Returns the interpreter on the user's `PATH`. If only another one has pytest, that is the one that runs the tests. */
async function shellInterpreter(site: Site): Promise<string | undefined> {
  const pytest = tryRealPath(findProgram(site.shell, "pytest") ?? "/") ?? "/";
  const ofPytest = /^#! ?(\/\S*python[\d.]*)\s/.exec(readText(dirname(pytest), basename(pytest)))?.[1];
  const candidates = [findProgram(site.shell, "python3"), findProgram(site.shell, "python"), ofPytest];
  const found = [...new Set(candidates.filter((python) => python !== undefined))];
  const hasPytest = "import importlib.util as u, sys; sys.exit(u.find_spec('pytest') is None)";
  for (const python of found.length > 1 ? found : [])
    if ((await runPython(site, python, hasPytest, {}, asInCheckout(site))).ok) return python;
  return found[0];
}

/** A failure is only reported, because the tests may not need what is missing. */
async function installMissing(site: Site, python: string, project: string): Promise<string[]> {
  const options = { cwd: join(site.path, project) };
  const missing = z
    .array(z.string())
    .catch([])
    .parse(resultOf(await runPython(site, python, LIST_MISSING, {}, options)));
  if (missing.length === 0) return [];
  const installer =
    findProgram(site.shell, "uv") === undefined || (await site.run([python, "-m", "pip", "--version"])).ok
      ? [python, "-m", "pip", "install", "--quiet", "--no-input", "--retries=1"]
      : ["uv", "pip", "install", "--python", python];
  const { ok } = await site.run([...installer, "--", ...missing], options);
  return [`${ok ? "Installed" : "Could not install"} ${keepStart(missing.join(", "), 200)}`];
}

/** Lists what installing a project writes beside its source. */
function generatedFiles(site: Site, projects: readonly string[], modules: readonly Module[]): string[] {
  const directories = new Set([...projects, ...modules.map(({ root }) => root)]);
  const metadata = [...directories].flatMap((directory) =>
    tryListFolder(join(site.repository, directory)).flatMap((name) =>
      name.endsWith(".egg-info") ? join(directory, name, "/") : [],
    ),
  );
  const versions = modules.flatMap(({ file }) =>
    ["_version.py", "version.py", "__version__.py"].map((name) => join(dirname(file), name)),
  );
  return [...new Set([...metadata, ...versions])];
}

async function install(site: Site): Promise<Partial<Setup>> {
  const projects = pythonProjects(site);
  if (projects.length === 0) return {};
  const modules = modulesOf(site, projects);
  const steps = await copyIgnored(site, "python-files", generatedFiles(site, projects, modules));
  const variables: Record<string, string> = {};

  const active = activeEnvironment(site.shell);
  const activePath = active && [active, tryRealPath(active) ?? active].find((path) => isInCheckout(site, path));
  const environmentIn = (directory: string): string[] => {
    const name = virtualEnvironmentIn(join(site.repository, directory));
    return name === undefined ? [] : [join(directory, name)];
  };
  const own = [
    ...(activePath ? [relative(site.repository, activePath)] : []),
    ...enclosing(site).flatMap(environmentIn),
  ];
  const isUntracked = (path: string): boolean =>
    path !== "" && !site.tracked.some((file) => file.startsWith(`${path}/`));
  const mirrored = [...new Set([...own, ...projects.flatMap(environmentIn)])].filter(isUntracked);
  for (const path of mirrored) steps.push(...(await mirrorEnvironment(site, path)));
  const environments = mirrored.map((path) => join(site.path, path));

  const uv = enclosing(site).find((directory) => usesUv(join(site.path, directory), site.shell));
  const nearest = own.find(isUntracked);
  let main = nearest === undefined || (active !== undefined && !activePath) ? undefined : join(site.path, nearest);
  if (uv !== undefined) {
    main = join(site.path, uv, ".venv");
    variables["UV_PROJECT_ENVIRONMENT"] = main;
    const result = await site.run(["uv", "sync", "--frozen", "--inexact"], { variables });
    if (!environments.includes(main))
      requireSuccess(result, "uv sync", `run uv sync in your checkout, or ${DECLARE_SETUP}`);
    // `uv run` would fail in the same way, although the copied environment may be complete.
    if (!result.ok) variables["UV_NO_SYNC"] = "1";
    steps.push(result.ok ? "Ran uv sync" : "Could not run uv sync");
  } else if (main === undefined) {
    const python = active === undefined ? await shellInterpreter(site) : join(active, "bin/python");
    if (python !== undefined) {
      const overlay = (main = join(site.scratch, "venv"));
      steps.push(...(await once(site, "overlay", python, () => createOverlay(site, python, overlay))));
    }
  }

  for (const environment of new Set([...environments, ...(main === undefined ? [] : [main])])) {
    const python = join(environment, "bin/python");
    const user = relative(site.path, environment === main ? site.directory : dirname(environment)) || ".";
    const roots = [...new Set(ownModules(site, projects, user).map(({ root }) => join(site.path, root)))];
    const settings = { roots, environment: tryRealPath(environment) ?? environment };
    await ignoreDirectories(site, [environment]);
    const result = await runPython(site, python, PUT_SOURCE_FIRST, settings);
    if (environment === main) requireSuccess(result, python, NEXT);
  }
  if (main === undefined) return { steps };

  const project = nearestOf(site, projects);
  const files = trackedFiles(site, PYTHON_FILES);
  const isCurrent =
    (active ?? nearest) !== undefined && digestFiles(site.path, files) === digestFiles(site.repository, files);
  if (uv === undefined && project !== undefined && !isCurrent)
    steps.push(...(await installMissing(site, join(main, "bin/python"), project)));
  return { steps, variables: { ...variables, VIRTUAL_ENV: main, PATH: join(main, "bin") } };
}

/** Lists the untracked extension modules that are beside a project's source in `root`. */
function builtExtensions(site: Site, root: string, project: string): string[] {
  const packages = site.tracked.filter(
    (path) => /\.(?:py|pyx|c|cpp)$/.test(path) && isWithin(join("/", project), join("/", path)),
  );
  return [...new Set([project, ...packages.map((path) => dirname(path))])]
    .flatMap((directory) => tryListFolder(join(root, directory)).map((name) => join(directory, name)))
    .filter((path) => path.endsWith(".so") && !site.tracked.includes(path));
}

/** Builds extension modules in place. The old ones go first, because some projects ignore a failed compilation. */
async function build(site: Site): Promise<ExecResult | undefined> {
  for (const project of pythonProjects(site)) {
    if (!hasExtensionModules(site.path, project) || !site.tracked.includes(join(project, "setup.py"))) continue;
    const old = builtExtensions(site, site.path, project);
    await runScript(site, 'cd "$1"; shift; rm -rf -- "$@"', [
      site.path,
      ...old,
      ...(site.tracked.some((path) => path.startsWith(join(project, "build/"))) ? [] : [join(project, "build")]),
    ]);
    const command = ["python", "setup.py", "--quiet", "build_ext", "--inplace", "--force"];
    const result = await site.run(command, { cwd: join(site.path, project) });
    // If it never worked here, the tests may still run without them, and `leaks` reports that.
    if (!result.ok && old.length + builtExtensions(site, site.repository, project).length > 0) return result;
  }
  return undefined;
}

/** Lists the interpreters that a Makefile or script of the command names by their full path. */
function fixedInterpreters(site: Site, words: readonly string[]): string[] {
  const files = [...(words.includes("make") ? ["Makefile", "GNUmakefile", "makefile"] : []), ...words];
  const here = relative(site.path, site.directory);
  return files
    .map((name) => join(here, name))
    .filter((path) => site.tracked.includes(path))
    .flatMap(
      (path) =>
        readText(site.path, path).match(/(?<![\w.)}/-])\/[\w./-]{1,200}\/(?:python[\d.]*|pytest(?:-3)?)\b/g) ?? [],
    );
}

/** Prints the interpreter that runs the program `$1`. */
const INTERPRETER_OF = String.raw`p=$(command -v "$1") || exit; case "$1" in *python*) echo "$p"; exit;; esac
sed -n '1s/^#! *\(\/[^ ]*python[0-9.]*\).*/\1/p' "$p" | grep . || ls "$(dirname "$p")/python"`;

async function leaks(site: Site, commandLine: readonly string[]): Promise<string[]> {
  const projects = pythonProjects(site);
  if (projects.length === 0) return [];
  const own = ownModules(site, projects, relative(site.path, site.directory) || ".").map(({ name }) => name);
  const names = [...new Set([...own, ...modulesOf(site, projects).map(({ name }) => name)])].slice(0, MAX_MODULES);
  const words = commandLine.flatMap((argument) => argument.split(/[\s;&|()"']+/));
  const named = words.filter(
    (word, index) => words[index - 1] !== "-m" && /^(?:python[\d.]*|pytest(?:-3)?|py\.test)$/.test(basename(word)),
  );
  const [local] = enclosing(site).flatMap((directory) => {
    const name = virtualEnvironmentIn(join(site.path, directory));
    return name === undefined ? [] : join(site.path, directory, name, "bin");
  });
  // These commands choose the environment themselves.
  const isIndirect = named.length === 0 || words.some((word) => /(?:^|\/)(?:uv|poetry|pdm|activate)$/.test(word));
  const programs = isIndirect
    ? local
      ? [join(local, "python"), join(local, "pytest")]
      : ["python3"]
    : [...new Set(named)];
  // Otherwise the command may not run Python at all, and an installed release of a subproject is harmless.
  const mayRunPython = named.length > 0 || nearestOf(site, projects) !== undefined;
  const project = nearestOf(site, projects);
  const isUnbuilt =
    project !== undefined &&
    hasExtensionModules(site.path, project) &&
    builtExtensions(site, site.path, project).length === 0;
  const found = isUnbuilt ? ["The project's extension modules were not built in the worktree."] : [];
  for (const program of new Set([...programs, ...fixedInterpreters(site, words)])) {
    const { ok, stdout } = await site.run(["sh", "-c", INTERPRETER_OF, "sh", program]);
    if (!ok) continue;
    const settings = { names, searchesDirectory: words.includes("-m") };
    const result = await runPython(site, stdout.trim(), LOCATE_MODULES, settings);
    const located = Located.safeParse(resultOf(result)).data;
    if (located === undefined) {
      if (named.length > 0) found.push(`Cannot determine where ${program} imports the project from.`);
      continue;
    }
    for (const [name, origin] of Object.entries(located.origins)) {
      const isInstalled = /\/(?:site|dist)-packages\//.test(origin);
      if (isWithin(site.path, origin) && !isInstalled) continue;
      if ((mayRunPython && own.includes(name)) || isInCheckout(site, origin))
        found.push(`Python imports ${name} from ${origin}.`);
    }
    const searched = located.path.filter(
      (path) => isInCheckout(site, path) && !/\/lib(?:64)?\/py(?:thon|py)\d/.test(path),
    );
    found.push(...searched.map((path) => `Python searches ${path}, which is in your checkout.`));
  }
  return found;
}

export const python: Ecosystem = {
  files: PYTHON_FILES,
  install,
  build,
  leaks,
  variables(site) {
    if (!site.tracked.some((path) => path.endsWith(".py"))) return {};
    const caches = { UV_CACHE_DIR: join(site.scratch, "uv"), PIP_CACHE_DIR: join(site.scratch, "pip") };
    // Bytecode would hide an edit that keeps a file's size and is made within the same second.
    return { PYTHONDONTWRITEBYTECODE: "1", UV_LINK_MODE: "copy", ...(site.isSandboxed && caches) };
  },
};
