/** Installs what a Python project requires, and what a worktree's environment lacks or has in an unsuitable version. */
import { statSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import type { ExecResult } from "../../../contract/workspace.ts";
import { digestFiles, trackedFiles } from "../../../setup/files.ts";
import { needsInstallation, projectName } from "../../../setup/python-manifests.ts";
import { PYTHON_FILES } from "../../../setup/python-project.ts";
import type { Site } from "../../../setup/site.ts";
import { keepStart } from "../../../../shared/core/contract/shorten.ts";
import { tryListFolder, unlessFailing } from "../../../../shared/core/files.ts";
import { findRegistryOutage } from "../../waits/registry.ts";
import { writeFile } from "../run.ts";
import { normalName } from "./locked-versions.ts";
import { installCommand, resultOf, runPython } from "./run.ts";

/** `sources` are the lines of the requirement files that say where packages come from, such as `--index-url …`. */
const Listed = z
  .object({ missing: z.array(z.string()), sources: z.array(z.string()) })
  .catch({ missing: [], sources: [] });

/** What an installer leaves for a package, such as `six-1.16.0.dist-info` or `my-app.egg-link`. It captures the name. */
const INSTALLATION_RECORD = /^(.+?)(?:-\d[^-]*\.dist-info|\.egg-link)$/;
const MAX_SINGLE_INSTALLS = 10;

/** `environment` is the worktree's. `original` is the user's environment from which it was made, if they have one. */
export type Target = { readonly project: string; readonly environment: string; readonly original: string | undefined };

const modifiedAt = (path: string): number => unlessFailing(() => statSync(path).mtimeMs) ?? 0;

/** Returns when the project was installed in an environment, or else when anything last was. */
function installedAt(environment: string, name: string): number {
  const records = tryListFolder(join(environment, "lib")).flatMap((version) => {
    const directory = join(environment, "lib", version, "site-packages");
    return tryListFolder(directory).flatMap((file) => {
      const installed = INSTALLATION_RECORD.exec(file)?.[1];
      return installed === undefined ? [] : { name: normalName(installed), at: modifiedAt(join(directory, file)) };
    });
  });
  const own = records.filter((record) => record.name === normalName(name));
  return Math.max(0, ...(own.length > 0 ? own : records).map(({ at }) => at));
}

/** Whether the user installed the project after its manifests became what they are in the worktree. */
function isInstallationCurrent(site: Site, { project, original }: Target): boolean {
  const files = trackedFiles(site, PYTHON_FILES);
  if (original === undefined || digestFiles(site.path, files) !== digestFiles(site.repository, files)) return false;
  const installed = installedAt(original, projectName(site.path, project) ?? "");
  return files.every((path) => modifiedAt(join(site.repository, path)) <= installed);
}

const stepOf = (ok: boolean, what: readonly string[]): string[] =>
  what.length === 0 ? [] : [`${ok ? "Installed" : "Could not install"} ${keepStart(what.join(", "), 200)}`];

/** Returns the steps. A failure is only reported, because the tests may not need what is missing. */
export async function installMissing(site: Site, target: Target): Promise<string[]> {
  const python = join(target.environment, "bin/python");
  const options = { cwd: join(site.path, target.project) };
  const install = async (...args: string[]): Promise<ExecResult> =>
    site.run([...(await installCommand(site, python)), ...args], options);

  const installsProject = needsInstallation(site.path, target.project) && !isInstallationCurrent(site, target);
  const steps = installsProject ? stepOf((await install("--editable", ".")).ok, ["the project"]) : [];
  const { missing, sources } = Listed.parse(resultOf(await runPython(site, python, "list-missing", {}, options)));
  if (missing.length === 0) return steps;

  // An address may have a password, which must not be in a process's arguments.
  const file = join(site.scratch, "missing-requirements.txt");
  const installListed = async (requirements: readonly string[]): Promise<ExecResult> => {
    await writeFile(site, file, [...sources, ...requirements, ""].join("\n"));
    return install("--requirement", file);
  };
  const together = await installListed(missing);
  const mayInstallSingly = missing.length > 1 && missing.length <= MAX_SINGLE_INSTALLS;
  if (together.ok || !mayInstallSingly || findRegistryOutage(together) !== undefined)
    return [...steps, ...stepOf(together.ok, missing)];

  // An installer gives up on all packages if one cannot be installed, and the user may lack that one for the same reason.
  const failed: string[] = [];
  for (const requirement of missing) if (!(await installListed([requirement])).ok) failed.push(requirement);
  const installed = missing.filter((requirement) => !failed.includes(requirement));
  return [...steps, ...stepOf(true, installed), ...stepOf(false, failed)];
}
