/**
 * Stages renames that change only the case of letters, such as `Readme.md` to `README.md`. With `core.ignoreCase`, which
 * Git sets on a Mac, it takes the new name for the old one and reports nothing.
 */
import type { Git } from "../processes/git.ts";
import type { WorktreeRecord } from "./records.ts";

type Rename = { readonly from: string; readonly to: string };

const HEED_CASE = { settings: ["core.ignoreCase=false"] };

/** `a/b/c.txt` has the directories `a` and `a/b`. */
function directoriesOf(path: string): string[] {
  const names = path.split("/").slice(0, -1);
  return names.map((_name, index) => names.slice(0, index + 1).join("/"));
}

/** Lists the files whose exact names are not in the index. */
const listUnknown = (git: Git, path: string): Promise<string[]> =>
  git.list(path, ["ls-files", "-z", "--others", "--exclude-standard"], HEED_CASE);

/** `base` is the commit at which the work begins. */
export async function stageCaseRenames(git: Git, { path }: WorktreeRecord, base: string): Promise<void> {
  if ((await git.query(path, ["config", "--type=bool", "core.ignoreCase"])) !== "true") return;
  const renames = await findRenames(git, path, base);
  if (renames.length === 0) return;
  const update = async (action: string, files: readonly string[]): Promise<void> => {
    await git.run(path, ["update-index", action, "-z", "--stdin"], { ...HEED_CASE, input: files.join("\0") });
  };
  const [oldNames, newNames] = [renames.map(({ from }) => from), renames.map(({ to }) => to)];
  await update("--force-remove", oldNames);
  // A repository that was copied from a Mac keeps the setting on a disk where both names can exist.
  const onDisk = new Set(await listUnknown(git, path));
  await update("--add", [...newNames, ...oldNames.filter((name) => onDisk.has(name))]);
}

async function findRenames(git: Git, path: string, base: string): Promise<Rename[]> {
  const unknown = await listUnknown(git, path);
  if (unknown.length === 0) return [];
  const { paths: tracked } = await git.index(path);
  const byLowerCase = new Map(tracked.map((file) => [file.toLowerCase(), file]));
  const candidates = unknown.flatMap((to) => {
    const from = byLowerCase.get(to.toLowerCase());
    return from === undefined ? [] : { from, to };
  });
  if (candidates.length === 0) return [];

  // A repository can have both `docs/a` and `Docs/b`. The disk then has one directory, although nothing was renamed.
  // And `git mv src/a Src/a` changes only the index, which the directory's old name on the disk must not undo.
  const inBase = (await git.regularFiles(path, base)).map((file) => file.path);
  const trackedDirectories = new Set([...tracked, ...inBase].flatMap(directoriesOf));
  return candidates.filter(({ from, to }) => {
    const before = directoriesOf(from);
    return directoriesOf(to).every((directory) => before.includes(directory) || !trackedDirectories.has(directory));
  });
}
