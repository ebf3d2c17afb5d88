/** Projects of npm, pnpm, Yarn and Bun. */
import { nodeProjects } from "../../../setup/node-project.ts";
import type { Ecosystem } from "../../../setup/site.ts";
import { findUncompiledAddons } from "./addons.ts";
import { buildNode, findNodeLeaks } from "./build.ts";
import { NODE_FILES, installNode } from "./install.ts";
import { findIgnoredLockfile } from "./lockfiles.ts";
import { nodeVariables } from "./variables.ts";

export const node: Ecosystem = {
  files: NODE_FILES,
  variables: nodeVariables,
  install: installNode,
  build: buildNode,
  async leaks(site) {
    const found = findNodeLeaks(site);
    for (const project of nodeProjects(site))
      found.push(...findIgnoredLockfile(site, project), ...(await findUncompiledAddons(site, project)));
    return found;
  },
};
