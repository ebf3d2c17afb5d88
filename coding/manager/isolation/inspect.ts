/**
 * Finds what could make Git run a program or show other content in the workspace, for `cotal doctor`. Agents without a
 * clone can write there, and clones inherit the workspace's settings and hooks.
 *
 * Invariant: a finding has no setting's value, which may be a credential.
 */
import { createHash } from "node:crypto";
import { existsSync, lstatSync } from "node:fs";
import { join } from "node:path";
import { realPath } from "../../../shared/agents/sandbox/mounts.ts";
import { readText } from "../../setup/files.ts";
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { tryListFolder } from "../../../shared/core/files.ts";
import { commonDirectory } from "../../../services/manager/sandbox/repository.ts";
import type { Problem } from "../forge/remotes.ts";
import type { ConfigEntry } from "../processes/git-output.ts";
import type { Git } from "../processes/git.ts";

/** Another manager waits four seconds for a status. */
const WAIT_MS = 1500;
const MAX_NAMED = 12;

/** What `git init`, `git clone` and everyday commands write. `*` stands for any subsection. */
const USUAL_KEYS = new Set([
  ...[
    "repositoryformatversion",
    "filemode",
    "bare",
    "logallrefupdates",
    "ignorecase",
    "symlinks",
    "precomposeunicode",
  ].map((name) => `core.${name}`),
  "extensions.objectformat",
  "user.name",
  "user.email",
  "remote.*.url",
  "remote.*.fetch",
  "branch.*.remote",
  "branch.*.merge",
  "submodule.active",
  "submodule.*.url",
  "submodule.*.active",
  "lfs.repositoryformatversion",
  "lfs.*.access",
]);
/** What Git LFS and Husky write. */
const USUAL_SETTINGS = new Set([
  "filter.lfs.clean=git-lfs clean -- %f",
  "filter.lfs.smudge=git-lfs smudge -- %f",
  "filter.lfs.process=git-lfs filter-process",
  "filter.lfs.required=true",
  "core.hookspath=.husky/_",
]);
const UNUSUAL_FILES = ["info/attributes", "info/grafts", "objects/info/alternates"];
const NEVER_LINKS = ["config", "hooks", "info", "objects", "refs"];
/** A subsection such as `origin`, unlike an address, cannot contain a password. */
const PLAIN_NAME = /^[\w-]+$/;

/** `content` tells one version from another. */
type Unexpected = { readonly name: string; readonly content: string };
type Settings = { readonly workspace: string; readonly acceptedGitSettings?: string | undefined };

/** Returns a function that inspects the workspace. If that is slow, it returns the last result. */
export function workspaceInspector(git: Git, settings: Settings): () => Promise<Problem[]> {
  const notChecked = (why: string, next: string): Problem[] => [
    { message: `Git's settings in ${settings.workspace} ${why}`, next },
  ];
  let last = notChecked("have not been checked yet", "run cotal doctor again");
  let running: Promise<unknown> | undefined;
  return async () => {
    running ??= inspect(git, settings)
      .catch(() => notChecked("cannot be read", "run git config --list there, as the user nobody"))
      .then((problems) => {
        last = problems;
        running = undefined;
      });
    await waitAtMost(running, WAIT_MS);
    return last;
  };
}

async function inspect(git: Git, { workspace, acceptedGitSettings = "" }: Settings): Promise<Problem[]> {
  if (!existsSync(join(workspace, ".git"))) return [];
  const directory = commonDirectory(workspace);
  const [config, replacements] = await Promise.all([
    git.config("/", "--file", join(directory, "config")),
    git.run(workspace, ["for-each-ref", "refs/replace"]),
  ]);
  const found: Unexpected[] = [
    ...config.flatMap(unexpectedSetting),
    ...unexpectedFiles(workspace, directory),
    ...(replacements === "" ? [] : [{ name: "refs/replace", content: replacements }]),
  ];
  const digest = createHash("sha256").update(JSON.stringify(found)).digest("hex").slice(0, 24);
  if (found.length === 0 || acceptedGitSettings.split(",").includes(digest)) return [];

  const names = [...new Set(found.map(({ name }) => keepStart(name, 60, "…")))];
  const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : "";
  return [
    {
      message: `${directory} has unexpected settings or hooks: ${names.slice(0, MAX_NAMED).join(", ")}${more}`,
      next: `remove them and replace your models' keys, or if they are yours, set COTAL_MANAGER_ACCEPTED_GIT_SETTINGS=${digest}`,
    },
  ];
}

function unexpectedSetting({ key, section, subsection, name, value }: ConfigEntry): Unexpected[] {
  const pattern = subsection === undefined ? key : `${section}.*.${name}`;
  const content = `${key}=${value}`;
  if (USUAL_KEYS.has(pattern) || USUAL_SETTINGS.has(content)) return [];
  return [{ name: PLAIN_NAME.test(subsection ?? "") ? key : pattern, content }];
}

function unexpectedFiles(workspace: string, directory: string): Unexpected[] {
  const statsOf = (name: string) => lstatSync(join(directory, name), { throwIfNoEntry: false });
  const links = NEVER_LINKS.filter((name) => statsOf(name)?.isSymbolicLink() === true);
  const hooks = links.includes("hooks") ? [] : tryListFolder(join(directory, "hooks")).toSorted();
  const names = [
    ...links,
    ...hooks.filter((name) => !name.endsWith(".sample")).map((name) => `hooks/${name}`),
    ...UNUSUAL_FILES.filter((name) => statsOf(name) !== undefined),
  ];
  const isMoved = directory !== join(realPath(workspace), ".git");
  return [
    ...(isMoved ? [{ name: "a .git that leads elsewhere", content: directory }] : []),
    ...names.map((name) => ({ name, content: readText(directory, name) })),
  ];
}
