/** Prepares a worktree's dependencies, and checks that its tests use its own code. */
import type { ExecResult } from "../../../../shared/agents/contract/workspace.ts";
import { digestFiles, trackedFiles } from "./files.ts";
import { NODE_FILES, installNode } from "./node.ts";
import type { Setup, Site, Variables } from "./site.ts";

export { copyFromCheckout } from "./run.ts";

export const installDependencies = (site: Site): Promise<Setup> => installNode(site);

export const cacheVariables = (_site: Site): Promise<Variables> => Promise.resolve({});

export const dependencyDigest = (site: Site): string => digestFiles(site.path, trackedFiles(site, NODE_FILES));

export const buildBeforeCheck = (_site: Site): Promise<ExecResult | undefined> => Promise.resolve(undefined);

export const findLeaks = (_site: Site, _commandLine: readonly string[]): Promise<string[]> => Promise.resolve([]);
