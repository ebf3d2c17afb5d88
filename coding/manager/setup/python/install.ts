/** Gives a worktree a Python environment that has the user's packages, but the worktree's copy of the project. */
import { dirname, join, relative } from "node:path";
import { enclosing, isInCheckout, nearestOf, tryRealPath } from "../../../setup/files.ts";
import {
  type Module,
  activeEnvironment,
  isVirtualEnvironment,
  modulesOf,
  ownModules,
  pythonProjects,
  usesUv,
  virtualEnvironmentIn,
} from "../../../setup/python-project.ts";
import type { Setup, Site } from "../../../setup/site.ts";
import { tryListFolder } from "../../../../shared/core/files.ts";
import { DECLARE_SETUP, copyIgnored, ignoreDirectories, once, requireSuccess } from "../run.ts";
import { FIX_ENVIRONMENT, createOverlay, mirrorEnvironment, shellInterpreter } from "./environments.ts";
import { USE_ACTIVE_ENVIRONMENT, hasLockfile, installLocked, managedEnvironment, managedProject } from "./managers.ts";
import { installMissing } from "./missing.ts";
import { runPython } from "./run.ts";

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
  const lockfiles = projects.flatMap((project) => ["poetry.lock", "Pipfile.lock"].map((name) => join(project, name)));
  return [...new Set([...metadata, ...versions, ...lockfiles])];
}

export async function installPython(site: Site): Promise<Partial<Setup>> {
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
  const managed = uv === undefined ? managedProject(site) : undefined;
  /** The user's environment, if it is outside the checkout. */
  const elsewhere =
    active ?? (nearest === undefined && managed !== undefined ? await managedEnvironment(site, managed) : undefined);
  const hasEnvironment = (elsewhere ?? nearest) !== undefined;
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
    const python = elsewhere === undefined ? await shellInterpreter(site) : join(elsewhere, "bin/python");
    if (python !== undefined) {
      const overlay = (main = join(site.scratch, "venv"));
      // An upgrade of Python may have deleted the interpreter to which it links.
      const isLost = !isVirtualEnvironment(overlay);
      steps.push(...(await once(site, "overlay", python, () => createOverlay(site, python, overlay), isLost)));
    }
  }

  for (const environment of new Set([...environments, ...(main === undefined ? [] : [main])])) {
    const python = join(environment, "bin/python");
    const user = relative(site.path, environment === main ? site.directory : dirname(environment)) || ".";
    const roots = [...new Set(ownModules(site, projects, user).map(({ root }) => join(site.path, root)))];
    const settings = { roots, environment: tryRealPath(environment) ?? environment };
    await ignoreDirectories(site, [environment]);
    const result = await runPython(site, python, "put-source-first", settings);
    if (environment === main) requireSuccess(result, python, FIX_ENVIRONMENT);
  }
  // A project in a subdirectory may have an environment of its own.
  for (const path of mirrored) {
    const [project, environment] = [dirname(path), join(site.path, path)];
    if (!own.includes(path))
      steps.push(...(await installMissing(site, { project, environment, original: join(site.repository, path) })));
  }
  if (main === undefined) return { steps };

  const project = nearestOf(site, projects);
  const original = elsewhere ?? (nearest && join(site.repository, nearest));
  if (managed !== undefined) Object.assign(variables, USE_ACTIVE_ENVIRONMENT);
  if (managed !== undefined && hasLockfile(site, managed))
    steps.push(await installLocked(site, managed, main, !hasEnvironment));
  else if (uv === undefined && project !== undefined)
    steps.push(...(await installMissing(site, { project, environment: main, original })));
  return { steps, variables: { ...variables, VIRTUAL_ENV: main, PATH: join(main, "bin") } };
}
