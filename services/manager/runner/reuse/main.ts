/**
 * Moves the directories of a checkout that nothing has changed. It reads a `ReuseRequest` from standard input.
 * See `../../../../coding/manager/worktrees/spare-files.ts`.
 *
 * Whether an entry was changed is read from its `ctime`. The kernel sets that for every change to the content, mode,
 * owner, links or extended attributes, and for a directory to its list of entries. A program cannot set it back.
 */
import * as fs from "node:fs";
import { basename, dirname } from "node:path";
import { isHeldOpen } from "./held-open.ts";

export type WantedFile = readonly [path: string, bytes: number, isExecutable: boolean];

export type ReuseRequest = {
  /** What is not moved stays here, in disorder. */
  readonly from: string;
  /** A new directory. */
  readonly to: string;
  /** A directory counts as changed if that happened after this time. */
  readonly directoriesAt: number;
  /**
   * With this, only the `wanted` files that have not changed since `at` arrive, and they get the present time. Nothing
   * is moved if a process uses `from`, whose name must be unique on this machine.
   */
  readonly files?: { readonly at: number; readonly wanted: readonly WantedFile[] };
};

const { from, to, directoriesAt, files } = JSON.parse(fs.readFileSync(0, "utf8")) as ReuseRequest;
const wantedFiles = new Map(files?.wanted.map((file) => [file[0], file]));
const wantedDirectories = new Set<string>();
for (const path of wantedFiles.keys())
  for (let parent = dirname(path); !wantedDirectories.has(parent); parent = dirname(parent))
    wantedDirectories.add(parent);

/** What Git creates has the owner of `to`, and its permissions, which come from the umask. */
const model = fs.lstatSync(to);
const nowSeconds = Date.now() / 1000;
/** Git reads every file next. Linux would write each inode again, unless its access time is the latest of its times. */
const accessSeconds = nowSeconds + 60;

const hasUsualOwner = ({ uid, gid }: fs.Stats): boolean => uid === model.uid && gid === model.gid;
const isWantedDirectory = (path: string): boolean => files === undefined || wantedDirectories.has(path);

function isUnchangedDirectory(location: string): boolean {
  const stats = fs.lstatSync(location);
  return stats.ctimeMs <= directoriesAt && stats.mode === model.mode && hasUsualOwner(stats);
}

function isUnchangedFile(path: string, since: number): boolean {
  const wanted = wantedFiles.get(path);
  if (wanted === undefined) return false;
  const [, bytes, isExecutable] = wanted;
  const mode = fs.constants.S_IFREG | (model.mode & (isExecutable ? 0o777 : 0o666));
  const stats = fs.lstatSync(`${to}/${path}`);
  const isAsWanted = stats.mode === mode && stats.size === bytes && stats.nlink === 1 && hasUsualOwner(stats);
  return isAsWanted && stats.ctimeMs <= since;
}

function listEntries(location: string): fs.Dirent[] {
  const entries = fs.readdirSync(location, { withFileTypes: true });
  // Such a name could stand for another entry.
  if (entries.some(({ name }) => name.includes("\uFFFD"))) throw new Error(`a name in ${location} is not UTF-8`);
  return entries;
}

/** `location` is a changed directory that stands for `path`. Its files stay, and so does the directory itself. */
function moveSubdirectories(location: string, path: string): void {
  for (const entry of listEntries(location)) {
    const child = path === "" ? entry.name : `${path}/${entry.name}`;
    if (!entry.isDirectory() || !isWantedDirectory(child)) continue;
    const source = `${location}/${entry.name}`;
    if (isUnchangedDirectory(source)) {
      fs.mkdirSync(`${to}/${path}`, { recursive: true });
      fs.renameSync(source, `${to}/${child}`);
      removeChanged(child);
    } else moveSubdirectories(source, child);
  }
}

/** Takes what has changed, or is not wanted, out of an unchanged directory that has been moved. */
function removeChanged(path: string): void {
  for (const entry of listEntries(`${to}/${path}`)) {
    const child = `${path}/${entry.name}`;
    const location = `${to}/${child}`;
    if (!entry.isDirectory()) {
      if (files === undefined) continue;
      // A build would take its older products for current if the files kept the time of an earlier checkout.
      if (isUnchangedFile(child, files.at)) fs.lutimesSync(location, accessSeconds, nowSeconds);
      else fs.unlinkSync(location);
    } else if (isWantedDirectory(child) && isUnchangedDirectory(location)) removeChanged(child);
    else {
      const discarded = `${fs.mkdtempSync(`${from}/changed-`)}/directory`;
      fs.renameSync(location, discarded);
      if (isWantedDirectory(child)) moveSubdirectories(discarded, child);
    }
  }
  if (files !== undefined) fs.lutimesSync(`${to}/${path}`, nowSeconds, nowSeconds);
}

try {
  // A link could lead to the user's own files.
  if (!fs.lstatSync(from).isDirectory() || !model.isDirectory()) throw new Error(`${from} or ${to} is a link`);
  if (files !== undefined && isHeldOpen(basename(from))) throw new Error(`a process still uses ${from}`);
  moveSubdirectories(from, "");
} catch (thrown) {
  console.error(thrown instanceof Error ? thrown.message : thrown);
  process.exitCode = 1;
}
