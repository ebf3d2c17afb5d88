/** Asks the interpreters that a test command runs where they import the project from. */
import { basename, join, relative } from "node:path";
import { z } from "zod";
import { enclosing, isInCheckout, nearestOf, readText } from "../../../setup/files.ts";
import { hasExtensionModules } from "../../../setup/python-manifests.ts";
import { modulesOf, ownModules, pythonProjects, virtualEnvironmentIn } from "../../../setup/python-project.ts";
import type { Site } from "../../../setup/site.ts";
import { isWithin } from "../../../../shared/core/paths.ts";
import { shellScript } from "../../../../shared/core/scripts.ts";
import { builtExtensions } from "./build.ts";
import { findOtherVersions } from "./locked-versions.ts";
import { resultOf, runPython } from "./run.ts";

const MAX_MODULES = 500;
const INTERPRETER_OF = "coding/manager/setup/python/scripts/interpreter-of.sh";
const Located = z.object({
  origins: z.record(z.string(), z.string()),
  path: z.array(z.string()),
  installed: z.array(z.object({ name: z.string(), version: z.string() })),
  isVirtual: z.boolean(),
});

/** An interpreter with its full path, such as `/usr/bin/python3`, but not `$(VENV)/bin/python`. */
const ABSOLUTE_INTERPRETER = /(?<![\w.)}/-])\/[\w./-]{1,200}\/(?:python[\d.]*|pytest(?:-3)?)\b/g;
/** Splits `cd app && "pytest"` into its words. */
const WORD_SEPARATORS = /[\s;&|()"']+/;
/** Matches `python3.12`, `pytest` and `py.test`. */
const PYTHON_PROGRAM = /^(?:python[\d.]*|pytest(?:-3)?|py\.test)$/;
/** A program that chooses the environment itself, such as `uv` or `.venv/bin/activate`. */
const CHOOSES_ENVIRONMENT = /(?:^|\/)(?:uv|poetry|pipenv|pdm|activate)$/;
/** A file of an installed package, such as `.venv/lib/python3.12/site-packages/six.py`. */
const INSTALLED_FILE = /\/(?:site|dist)-packages\//;
/** A directory of an interpreter or environment, such as `.venv/lib/python3.12`. */
const LIBRARY_DIRECTORY = /\/lib(?:64)?\/py(?:thon|py)\d/;

/** Lists the interpreters that a Makefile or script of the command names by their full path. */
function fixedInterpreters(site: Site, words: readonly string[]): string[] {
  const files = [...(words.includes("make") ? ["Makefile", "GNUmakefile", "makefile"] : []), ...words];
  const here = relative(site.path, site.directory);
  return files
    .map((name) => join(here, name))
    .filter((path) => site.tracked.includes(path))
    .flatMap((path) => readText(site.path, path).match(ABSOLUTE_INTERPRETER) ?? []);
}

export async function findPythonLeaks(site: Site, commandLine: readonly string[]): Promise<string[]> {
  const projects = pythonProjects(site);
  if (projects.length === 0) return [];
  const own = ownModules(site, projects, relative(site.path, site.directory) || ".").map(({ name }) => name);
  const names = [...new Set([...own, ...modulesOf(site, projects).map(({ name }) => name)])].slice(0, MAX_MODULES);
  const words = commandLine.flatMap((argument) => argument.split(WORD_SEPARATORS));
  const named = words.filter((word, index) => words[index - 1] !== "-m" && PYTHON_PROGRAM.test(basename(word)));
  const [local] = enclosing(site).flatMap((directory) => {
    const name = virtualEnvironmentIn(join(site.path, directory));
    return name === undefined ? [] : join(site.path, directory, name, "bin");
  });
  const choosesEnvironment = words.some((word) => CHOOSES_ENVIRONMENT.test(word));
  const isIndirect = named.length === 0 || choosesEnvironment;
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
    const { ok, stdout } = await site.run(shellScript(INTERPRETER_OF, program));
    if (!ok) continue;
    const settings = { names, searchesDirectory: words.includes("-m") };
    const result = await runPython(site, stdout.trim(), "locate-modules", settings);
    const located = Located.safeParse(resultOf(result)).data;
    if (located === undefined) {
      if (named.length > 0) found.push(`Cannot determine where ${program} imports the project from.`);
      continue;
    }
    for (const [name, origin] of Object.entries(located.origins)) {
      const isInstalled = INSTALLED_FILE.test(origin);
      if (isWithin(site.path, origin) && !isInstalled) continue;
      if ((mayRunPython && own.includes(name)) || isInCheckout(site, origin))
        found.push(`Python imports ${name} from ${origin}.`);
    }
    const searched = located.path.filter((path) => isInCheckout(site, path) && !LIBRARY_DIRECTORY.test(path));
    found.push(...searched.map((path) => `Python searches ${path}, which is in your checkout.`));
    // Only then are these the packages that the tests saw.
    const ranTests = isIndirect ? located.isVirtual && (choosesEnvironment || words.includes("make")) : true;
    if (ranTests) found.push(...findOtherVersions(site, located.installed));
  }
  return found;
}
