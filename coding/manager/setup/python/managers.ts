/** Poetry and Pipenv, which keep a project's virtual environment outside it, under a name that depends on its path. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { digestFiles, enclosing, findProgram, userDirectory } from "../../../setup/files.ts";
import { declaredDependencies, readPyproject } from "../../../setup/python-manifests.ts";
import { isVirtualEnvironment } from "../../../setup/python-project.ts";
import type { Site } from "../../../setup/site.ts";
import { shellScript } from "../../../../shared/core/scripts.ts";
import { DECLARE_SETUP, requireSuccess } from "../run.ts";
import { asInCheckout } from "./environments.ts";

type Manager = {
  readonly program: string;
  readonly lockfile: string;
  /** Whether a project without a lockfile uses it. */
  readonly isConfigured: (root: string, directory: string) => boolean;
  /** The arguments that print the project's environment, and those that install the lockfile into the active one. */
  readonly locate: readonly string[];
  readonly install: readonly string[];
  /** The arguments that install the project itself, if `install` does not. */
  readonly installProject?: readonly string[];
};

/** `directory` is the project's, relative to the worktree. */
export type ManagedProject = Manager & { readonly directory: string };

const MANAGERS: readonly Manager[] = [
  {
    program: "poetry",
    lockfile: "poetry.lock",
    isConfigured: (root, directory) => readPyproject(root, directory).tool?.poetry !== undefined,
    locate: ["env", "info", "--path"],
    install: ["install", "--no-root", "--no-interaction"],
    installProject: ["install", "--only-root", "--no-interaction"],
  },
  {
    program: "pipenv",
    lockfile: "Pipfile.lock",
    isConfigured: (root, directory) => existsSync(join(root, directory, "Pipfile")),
    locate: ["--venv"],
    install: ["install", "--deploy", "--dev"],
  },
];

/** In Conda's base environment, Poetry ignores `VIRTUAL_ENV`. An empty value removes the variable. */
export const USE_ACTIVE_ENVIRONMENT = { CONDA_DEFAULT_ENV: "" };

export const hasLockfile = (site: Site, { directory, lockfile }: ManagedProject): boolean =>
  existsSync(join(site.path, directory, lockfile));

/** Returns the nearest project whose tool the user has. */
export function managedProject(site: Site): ManagedProject | undefined {
  const installed = MANAGERS.filter(({ program }) => findProgram(site.shell, program) !== undefined);
  return enclosing(site)
    .flatMap((directory) => installed.map((manager) => ({ ...manager, directory })))
    .find((project) => hasLockfile(site, project) || project.isConfigured(site.path, project.directory));
}

/** Asks the tool which environment the user's checkout has. */
export async function managedEnvironment(
  site: Site,
  { program, locate, directory }: ManagedProject,
): Promise<string | undefined> {
  const script = "coding/manager/setup/python/scripts/ask-in-checkout.sh";
  const cache = userDirectory(site, "XDG_CACHE_HOME", ".cache");
  const command = shellScript(script, join(site.repository, directory), cache, program, ...locate);
  // These hide the values of an earlier setup.
  const own = { VIRTUAL_ENV: "", POETRY_CACHE_DIR: site.shell["POETRY_CACHE_DIR"] ?? "" };
  const { ok, stdout } = await site.run(command, { variables: { ...asInCheckout(site).variables, ...own } });
  const path = stdout.trim().split("\n").at(-1) ?? "";
  return ok && path !== "" && isVirtualEnvironment(path) ? path : undefined;
}

/**
 * Has the tool install the locked versions into `environment`. If the dependencies are those of the checkout, a failure
 * is only reported: the user's packages may be enough, and a check compares their versions with the lockfile.
 */
export async function installLocked(
  site: Site,
  project: ManagedProject,
  environment: string,
  isNew: boolean,
): Promise<string> {
  const { program, install, installProject, directory, lockfile } = project;
  const variables = { ...USE_ACTIVE_ENVIRONMENT, VIRTUAL_ENV: environment };
  const options = { cwd: join(site.path, directory), variables };
  const label = `${program} ${install[0]}`;
  const result = await site.run([program, ...install], options);
  const dependenciesIn = (root: string): unknown[] => [
    declaredDependencies(root, directory),
    digestFiles(root, [join(directory, lockfile)]),
  ];
  if (!isDeepStrictEqual(dependenciesIn(site.path), dependenciesIn(site.repository)))
    requireSuccess(result, label, `run ${program} lock, or ${DECLARE_SETUP}`);
  if (!result.ok) return `Could not run ${label}`;
  const lacksProject =
    isNew && installProject !== undefined && !(await site.run([program, ...installProject], options)).ok;
  return lacksProject ? `Ran ${label}, but could not install the project itself` : `Ran ${label}`;
}
