/**
 * Finds the variables that a package manager's settings refer to, such as a registry's token. A worktree does not get
 * their values. While one is unset, Yarn refuses every command and pnpm may ignore the whole file.
 */
import { join } from "node:path";
import { readText, upwards } from "../../../setup/files.ts";
import type { NodeProject } from "../../../setup/node-project.ts";
import type { Site } from "../../../setup/site.ts";
import { tryReadFile } from "../../../../shared/core/files.ts";

const SETTINGS_FILES = [".npmrc", ".yarnrc", ".yarnrc.yml", "pnpm-workspace.yaml"];
/** The name in `${NPM_TOKEN}`. It does not match a variable with a default, as in `${NPM_TOKEN:-}`. */
const REQUIRED_VARIABLE = /\$\{([A-Za-z_]\w*)\}/g;
/** A line such as `# token=${OLD}` or `; token=${OLD}`. */
const COMMENT_LINE = /^[ \t]*[#;].*/gm;
/**
 * The name of a registry's address or credential, such as `NPM_TOKEN` or `ARTIFACTORY_USER`. An agent can edit the
 * settings, so it must not be able to set a variable that changes how programs start, such as `LD_LIBRARY_PATH`.
 */
const REGISTRY_VARIABLE =
  /^(?!GIT_|LD_|DYLD_)\w*(?:TOKEN|AUTH|PASSWORD|_PASS|SECRET|KEY|CREDENTIALS?|USER(?:NAME)?|EMAIL|REGISTRY|_URL|_PAT)(?:_\w*)?$/i;

export function unsetVariables(site: Site, { tool, packages }: NodeProject): string[] {
  // npm and Bun run without them.
  if (tool !== "yarn" && tool !== "pnpm") return [];
  const directories = [...new Set(packages.flatMap(({ directory }) => upwards(directory)))];
  const home = site.shell["HOME"];
  const texts = SETTINGS_FILES.flatMap((name) => [
    ...directories.map((directory) => readText(site.path, join(directory, name))),
    (home && tryReadFile(join(home, name))) || "",
  ]);
  const matches = texts.flatMap((text) => [...text.replaceAll(COMMENT_LINE, "").matchAll(REQUIRED_VARIABLE)]);
  const names = new Set(matches.flatMap((match) => match[1] ?? []));
  return [...names].filter((name) => REGISTRY_VARIABLE.test(name) && site.shell[name] === undefined);
}
