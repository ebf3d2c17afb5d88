/**
 * Since Git 2.54, settings can declare hooks, and `core.hooksPath=/dev/null` does not turn those off:
 *
 *     [hook "lint"]
 *       event = pre-commit
 *       command = npm run lint
 */
import { formatParameter, joinParameters } from "../../../shared/agents/programs/git-variables.ts";
import type { ConfigEntry } from "./git-output.ts";

export type ConfiguredHook = { readonly name: string; readonly command: string | undefined };

const FIRST_VERSION = { major: 2, minor: 54 };
/** As in `git version 2.39.5 (Apple Git-154)`. */
const VERSION = /(\d+)\.(\d+)/;

/** The commands that change neither a ref nor the index. It saves a process not to look for hooks before these. */
const WITHOUT_HOOKS = new Set([
  "cat-file",
  "check-attr",
  "check-ignore",
  "commit-tree",
  "config",
  "diff-index",
  "diff-tree",
  "for-each-ref",
  "grep",
  "log",
  "ls-files",
  "ls-remote",
  "ls-tree",
  "merge-base",
  "rev-list",
  "rev-parse",
  "var",
  "version",
]);

export const canRunHooks = (subcommand: string): boolean => !WITHOUT_HOOKS.has(subcommand);

/** `version` is the output of `git version`. One that cannot be read counts as new. */
export function supportsConfiguredHooks(version: string): boolean {
  const match = VERSION.exec(version);
  if (match === null) return true;
  const [major, minor] = [Number(match[1]), Number(match[2])];
  return major > FIRST_VERSION.major || (major === FIRST_VERSION.major && minor >= FIRST_VERSION.minor);
}

export function configuredHooksIn(config: readonly ConfigEntry[]): ConfiguredHook[] {
  const entries = config.filter(({ section, name }) => section === "hook" && (name === "event" || name === "command"));
  const names = new Set(entries.flatMap(({ subsection }) => subsection ?? []));
  return [...names].map((name) => ({
    name,
    command: entries.findLast(({ key }) => key === `hook.${name}.command`)?.value,
  }));
}

/** Returns the entries of `GIT_CONFIG_PARAMETERS` that turn hooks off. Git 2.54 can do so only by their names. */
export function disablingParameters(hooks: readonly ConfiguredHook[]): string {
  return joinParameters(...hooks.map(({ name }) => formatParameter({ key: `hook.${name}.enabled`, value: "false" })));
}
