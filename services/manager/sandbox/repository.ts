/** What a sandbox may change of a Git repository. It reads Git's files itself, because running Git could run a hook. */
import { closeSync, existsSync, mkdirSync, openSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { tryListFolder, tryReadFile, unlessFailing } from "../../../shared/core/files.ts";
import { sandboxError } from "../../../shared/agents/sandbox/bubblewrap.ts";
import { type Mount, isDirectory, mountsOf, realPath } from "../../../shared/agents/sandbox/mounts.ts";
import { readAgentsTextFile } from "../../../shared/core/text-file.ts";

/** `branch` is absent for a detached `HEAD`. */
export type SandboxedCheckout = {
  readonly repository: string;
  readonly path: string;
  readonly branch?: string | undefined;
  /** Further files to hide. */
  readonly untrusted?: { readonly hidden: readonly string[]; readonly isAccepted?: boolean | undefined } | undefined;
};

const SHARED_ENTRIES = ["HEAD", "config", "hooks", "info", "modules", "packed-refs", "shallow", "git-crypt"];
/** These tell Git where a worktree's settings are. */
const POINTERS = ["commondir", "gitdir", "config.worktree"];
const MAX_POINTER_BYTES = 8192;

/** Git replaces a branch's file through a lock file beside it, so a sandbox must be able to write that directory. */
export const hasOwnDirectory = (branch: string): boolean => branch.split("/").length > 2;

const readPointer = (path: string): string | undefined =>
  unlessFailing(() => readAgentsTextFile(path, MAX_POINTER_BYTES));

export function ownGitDirectory(checkout: string): string {
  const link = /^gitdir: (.*)/.exec(readPointer(join(checkout, ".git")) ?? "")?.[1];
  return realPath(resolve(checkout, link ?? ".git"));
}

/** The directory with the wrappers of a worktree's hooks. See `../../../coding/manager/worktrees/hooks.ts`. */
export const wrapperDirectory = (checkout: string): string => join(ownGitDirectory(checkout), "cotal-hooks");

/** The directory with the objects, branches and settings that all worktrees share. */
export function commonDirectory(checkout: string): string {
  const own = ownGitDirectory(checkout);
  return realPath(resolve(own, readPointer(join(own, "commondir"))?.trim() ?? "."));
}

/** Creates an empty file, so that there is something to mount. It never follows a link. */
export function ensureFile(path: string): void {
  try {
    closeSync(openSync(path, "wx"));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
  }
}

export const branchDirectory = ({ repository, branch }: SandboxedCheckout): string[] =>
  branch === undefined ? [] : [dirname(join(commonDirectory(repository), "refs/heads", branch))];

/**
 * The common directory is replaced by one in memory, because Git locks `packed-refs` there even to end a rebase. Reflogs
 * stay in memory too: Git outside the sandbox would write through a link that the agent put in their place. So
 * does the stash, which lint-staged needs and which is otherwise the user's.
 */
export function worktreeMounts(checkout: SandboxedCheckout): Mount[] {
  const { repository, path } = checkout;
  const [common, own] = [commonDirectory(repository), ownGitDirectory(path)];
  if (existsSync(join(common, "reftable"))) {
    const next = "convert it with git refs migrate --ref-format=files";
    throw sandboxError(`${repository} stores all branches in one reftable`, next);
  }
  const back = tryReadFile(join(own, "gitdir"))?.trim() ?? "";
  if (dirname(own) !== join(common, "worktrees") || realPath(resolve(own, back)) !== join(realPath(path), ".git"))
    throw sandboxError(`${path} is not a Git worktree of ${repository}`, "remove it with cotal run worktree remove");
  const [packs, info, logs] = [join(common, "objects/pack"), join(common, "objects/info"), join(own, "logs")];
  const branches = branchDirectory(checkout);
  const wrappers = wrapperDirectory(path);
  if (realPath(wrappers) !== wrappers) throw sandboxError(`${wrappers} is a link`, "delete it");
  for (const directory of [packs, info, logs, wrappers, ...branches]) mkdirSync(directory, { recursive: true });
  ensureFile(join(own, "config.worktree"));
  const refs = tryListFolder(join(common, "refs")).flatMap((name) => (name.startsWith("stash") ? [] : `refs/${name}`));
  const shared = [...SHARED_ENTRIES, ...refs].map((name) => join(common, name));
  return [
    ...mountsOf("private", [common, logs]),
    ...mountsOf("write", [own, join(common, "objects"), join(common, "lfs"), ...branches]),
    ...mountsOf("read", [...shared, packs, info, wrappers, join(realPath(path), ".git")]),
    ...mountsOf(
      "read",
      POINTERS.map((name) => join(own, name)),
    ),
  ];
}

/** Lists the places outside `.git` from which Git takes a checkout's hooks and settings. */
export function gitSettingPaths(checkout: string, home: string): string[] {
  if (!existsSync(join(checkout, ".git"))) return [];
  const common = commonDirectory(checkout);
  const settings = [join(common, "config"), join(home, ".gitconfig"), join(home, ".config/git/config")];
  const values = (file: string, key: string): string[] =>
    [...(tryReadFile(file) ?? "").matchAll(new RegExp(String.raw`^\s*${key}\s*=\s*"?([^"\n#;]+)`, "gim"))].map(
      ([, value = ""]) => value.trim(),
    );
  // Husky's hooks in `.husky/_` run the scripts one level up.
  const hooks = settings
    .flatMap((file) => values(file, "hooksPath"))
    .filter((value) => !value.startsWith("~"))
    .map((value) => resolve(checkout, value.replace(/\/_\/?$/, "")));
  const included = values(join(common, "config"), "path").filter((value) => !value.startsWith("~"));
  return [
    ownGitDirectory(checkout),
    common,
    ...included.map((value) => resolve(common, value)).filter((path) => existsSync(path)),
    ...hooks,
    ...[join(common, "hooks"), ...hooks].flatMap(linkedEntries),
  ];
}

/** Lists where a directory's entries really are, since some may be links. */
export const linkedEntries = (directory: string): string[] =>
  isDirectory(directory)
    ? tryListFolder(directory)
        .map((name) => realPath(join(directory, name)))
        .filter((path) => existsSync(path))
    : [];
