/** Makes a worktree's virtual environments from the user's. */
import { existsSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { digestFiles, findProgram, readText, tryRealPath } from "../../../setup/files.ts";
import type { RunOptions, Site } from "../../../setup/site.ts";
import { DECLARE_SETUP, copy, once, removePaths, requireSuccess } from "../run.ts";
import { runPython } from "./run.ts";

export const FIX_ENVIRONMENT = `activate a working virtual environment, or ${DECLARE_SETUP}`;

/** The files of a virtual environment that hold absolute paths, such as `.venv/bin/pytest` and an editable finder. */
const RELOCATED = String.raw`/pyvenv\.cfg$|/bin/[^/]+$|/site-packages/(?:[^/]+\.(?:pth|egg-link)|_[^/]+\.py|[^/]+/direct_url\.json)$`;
/** The interpreter in a script's first line, as in `#!/usr/bin/python3`. */
const PYTHON_SHEBANG = /^#! ?(\/\S*python[\d.]*)\s/;

/** pyenv's shims choose a version by a file that the worktree may not have. */
export const asInCheckout = (site: Site): RunOptions => ({
  variables: { PATH: site.shell["PATH"] ?? "", PYENV_DIR: join(site.repository, relative(site.path, site.directory)) },
});

/** Creates the virtual environment `overlay`, which sees the packages of `python` but cannot change them. */
export async function createOverlay(site: Site, python: string, overlay: string): Promise<string[]> {
  await removePaths(site, [overlay]);
  const settings = { overlay, checkout: site.repository, worktree: site.path };
  requireSuccess(
    await runPython(site, python, "create-overlay", settings, asInCheckout(site)),
    python,
    FIX_ENVIRONMENT,
  );
  return [`Created a virtual environment with the packages of ${python}`];
}

/** Gives the worktree its own version of a virtual environment in the checkout. */
export function mirrorEnvironment(site: Site, path: string): Promise<string[]> {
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
export async function shellInterpreter(site: Site): Promise<string | undefined> {
  const pytest = tryRealPath(findProgram(site.shell, "pytest") ?? "/") ?? "/";
  const ofPytest = PYTHON_SHEBANG.exec(readText(dirname(pytest), basename(pytest)))?.[1];
  const candidates = [findProgram(site.shell, "python3"), findProgram(site.shell, "python"), ofPytest];
  const found = [...new Set(candidates.filter((python) => python !== undefined))];
  for (const python of found.length > 1 ? found : [])
    if ((await runPython(site, python, "has-pytest", {}, asInCheckout(site))).ok) return python;
  return found[0];
}
