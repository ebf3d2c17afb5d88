/** Compiles a Python project's extension modules before its tests. */
import { dirname, extname, join } from "node:path";
import { hasExtensionModules } from "../../../setup/python-manifests.ts";
import { pythonProjects } from "../../../setup/python-project.ts";
import type { BuildFailure, Site } from "../../../setup/site.ts";
import { tryListFolder } from "../../../../shared/core/files.ts";
import { isWithin } from "../../../../shared/core/paths.ts";
import { removePaths, runBuild } from "../run.ts";
import { installCommand } from "./run.ts";

const SOURCE_EXTENSIONS = [".py", ".pyx", ".c", ".cpp"];

/** Lists the untracked extension modules that are beside a project's source in `root`. */
export function builtExtensions(site: Site, root: string, project: string): string[] {
  const packages = site.tracked.filter(
    (path) => SOURCE_EXTENSIONS.includes(extname(path)) && isWithin(join("/", project), join("/", path)),
  );
  return [...new Set([project, ...packages.map((path) => dirname(path))])]
    .flatMap((directory) => tryListFolder(join(root, directory)).map((name) => join(directory, name)))
    .filter((path) => path.endsWith(".so") && !site.tracked.includes(path));
}

/** An environment often lacks what only the build needs, such as setuptools. An installer provides that, but is slower. */
async function compile(site: Site, project: string): Promise<BuildFailure | undefined> {
  const options = { cwd: join(site.path, project) };
  const failure = await runBuild(site, ["python", "setup.py", "--quiet", "build_ext", "--inplace", "--force"], options);
  if (failure?.stderr.includes("ModuleNotFoundError") !== true) return failure;
  const installer = await installCommand(site, "python");
  return runBuild(site, [...installer, "--force-reinstall", "--no-deps", "--editable", "."], options);
}

/** Builds extension modules in place. The old ones go first, because some projects ignore a failed compilation. */
export async function buildExtensions(site: Site): Promise<BuildFailure | undefined> {
  for (const project of pythonProjects(site)) {
    if (!hasExtensionModules(site.path, project) || !site.tracked.includes(join(project, "setup.py"))) continue;
    const old = builtExtensions(site, site.path, project);
    const hasTrackedBuild = site.tracked.some((path) => path.startsWith(join(project, "build/")));
    await removePaths(site, hasTrackedBuild ? old : [...old, join(project, "build")]);
    const failure = await compile(site, project);
    // If it never worked here, the tests may still run without them, and `leaks` reports that.
    if (failure !== undefined && old.length + builtExtensions(site, site.repository, project).length > 0)
      return failure;
  }
  return undefined;
}
