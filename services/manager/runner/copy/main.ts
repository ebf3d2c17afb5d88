/** Copies files from one tree to the same paths in another. It reads a `CopyRequest` from standard input. */
import { spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { basename, dirname, join, relative, resolve } from "node:path";
import { realPath } from "../../../../shared/agents/sandbox/mounts.ts";
import { isWithin } from "../../../../shared/core/paths.ts";

export type CopyRequest = {
  readonly from: string;
  readonly to: string;
  /** Relative to both roots. Missing ones are left out. */
  readonly paths: readonly string[];
  /** Whether each path is deleted first. Otherwise directories are merged. */
  readonly replaces?: boolean;
  /** A regular expression for the relative paths to leave out. */
  readonly skip?: string;
  /** A regular expression for the relative paths of the text files in which `from` is replaced by `to`. */
  readonly rewrite?: string;
  /** Python's bytecode is valid only while its source has the same modification time. */
  readonly keepsTimes?: boolean;
  /** `snapshot` creates `to` atomically, and deletes its siblings. `links` links to each file instead of copying it. */
  readonly mode?: "snapshot" | "links";
  /** A command that clones a directory, for a system on which Node cannot clone files. The result is the same. */
  readonly cloneWith?: readonly string[] | undefined;
};

const MAX_TEXT_BYTES = 32 * 1024 * 1024;

const request = JSON.parse(fs.readFileSync(0, "utf8")) as CopyRequest;
const { from, to, mode } = request;
const skip = new RegExp(request.skip ?? "(?!)");
const rewrite = new RegExp(request.rewrite ?? "(?!)");
const output = mode === "snapshot" ? `${to}.${process.pid}` : to;
/** Text is handled as Latin-1, which preserves every byte. */
const bytesOf = (text: string): string => Buffer.from(text).toString("latin1");
const escape = (text: string): string => RegExp.escape(bytesOf(text));
const roots = new RegExp(`(?:${escape(to)}|${escape(from)})(?![\\w.-])`, "g");

/** The only way to read it is to set it. */
const umask = process.umask(0o022);
process.umask(umask);

const lstat = (path: string): fs.Stats | undefined => fs.lstatSync(path, { throwIfNoEntry: false });
const remove = (path: string): void => fs.rmSync(path, { recursive: true, force: true });

/** Replaces a link by a directory, so that nothing is written through it. Returns whether the directory is new. */
function makeDirectory(path: string, permissions = 0o777): boolean {
  const existing = lstat(path);
  if (existing?.isDirectory() === true) return false;
  if (existing !== undefined) fs.unlinkSync(path);
  // Where agents have their own users, the umask lets each of them change and delete what is in a directory.
  fs.mkdirSync(path, (permissions & 0o077) === 0 ? 0o700 : 0o777);
  return true;
}

/** `top` is the listed path that is being copied, and `real` is where its content is. */
type Origin = { readonly top: string; readonly real: string };

function linkTarget(source: string, path: string, { top, real }: Origin): string {
  const target = resolve(dirname(source), fs.readlinkSync(source));
  const within = (root: string, base: string): string | undefined =>
    [target, join(realPath(dirname(target)), basename(target))]
      .filter((each) => isWithin(root, each))
      .map((each) => relative(dirname(join(to, path)), join(base, relative(root, each))) || ".")[0];
  return within(real, join(to, top)) ?? within(from, to) ?? target;
}

function copy(source: string, path: string, kind: fs.Dirent | fs.Stats, origin: Origin, isNew: boolean): void {
  if (skip.test(path)) return;
  const destination = `${output}/${path}`;
  if (kind.isDirectory()) {
    // A process for each directory would be slower than copying, so only the listed ones are cloned.
    if (path === origin.top && tryClone(source, destination)) return adjustClone(source, path, kind, origin);
    const isEmpty = makeDirectory(destination, fs.statSync(source).mode);
    for (const entry of fs.readdirSync(source, { withFileTypes: true }))
      copy(`${source}/${entry.name}`, `${path}/${entry.name}`, entry, origin, isEmpty);
    return;
  }
  if (mode === "links") {
    if (isNew || lstat(destination) === undefined) fs.symlinkSync(source, destination);
    return;
  }
  if (!isNew) remove(destination);
  if (kind.isSymbolicLink()) fs.symlinkSync(linkTarget(source, path, origin), destination);
  else if (kind.isFile()) copyFile(source, destination, rewrite.test(path));
}

/** Returns false if the files must be copied one by one. */
function tryClone(source: string, destination: string): boolean {
  const [program, ...options] = request.cloneWith ?? [];
  if (program === undefined || mode === "links" || lstat(destination) !== undefined) return false;
  // Between volumes the command would copy every byte, including those of the files to leave out.
  if (fs.statSync(source).dev !== fs.statSync(dirname(destination)).dev) return false;
  if (spawnSync(program, [...options, source, destination], { stdio: "ignore" }).status === 0) return true;
  // A directory of the incomplete clone may be read-only.
  spawnSync("chmod", ["-R", "u+rwX", destination], { stdio: "ignore" });
  remove(destination);
  return false;
}

/** Makes a cloned entry what `copy` would have created. */
function adjustClone(source: string, path: string, kind: fs.Dirent | fs.Stats, origin: Origin): void {
  const destination = `${output}/${path}`;
  if (kind.isDirectory()) {
    const isPrivate = (fs.statSync(source).mode & 0o077) === 0;
    fs.chmodSync(destination, isPrivate ? 0o700 : 0o777 & ~umask);
    for (const entry of fs.readdirSync(source, { withFileTypes: true }))
      adjustClone(`${source}/${entry.name}`, `${path}/${entry.name}`, entry, origin);
    if (skip.test(path)) remove(destination);
  } else if (skip.test(path)) remove(destination);
  else if (!kind.isFile() || rewrite.test(path)) copy(source, path, kind, origin, false);
  else if (request.keepsTimes !== true) fs.utimesSync(destination, new Date(), new Date());
}

function copyFile(source: string, destination: string, mayRewrite: boolean): void {
  const stats = mayRewrite || request.keepsTimes === true ? fs.statSync(source) : undefined;
  if (mayRewrite && stats !== undefined && stats.size <= MAX_TEXT_BYTES) {
    const text = fs.readFileSync(source, "latin1");
    if (!text.includes("\0") && text.includes(bytesOf(from))) {
      const rewritten = text.replaceAll(roots, () => bytesOf(to));
      return fs.writeFileSync(destination, rewritten, { encoding: "latin1", mode: stats.mode });
    }
  }
  fs.copyFileSync(source, destination, fs.constants.COPYFILE_FICLONE);
  if (stats !== undefined) fs.utimesSync(destination, stats.atimeMs / 1000, stats.mtimeMs / 1000);
}

function copyListed(top: string): void {
  const [source, destination] = [join(from, top), join(output, top)];
  if (!fs.existsSync(source)) return;
  const real = fs.realpathSync(source);
  // A snapshot is taken outside the sandbox, from files that were written inside it.
  if (mode === "snapshot" && real !== join(fs.realpathSync(from), top)) throw new Error(`${source} is a link`);
  fs.mkdirSync(dirname(destination), { recursive: true });
  if (!isWithin(fs.realpathSync(output), fs.realpathSync(dirname(destination)))) return;
  if (request.replaces === true) remove(destination);
  const twin = join(to, relative(from, real));
  if (lstat(source)?.isSymbolicLink() === true && isWithin(from, real) && fs.existsSync(twin)) {
    remove(destination);
    fs.symlinkSync(relative(dirname(destination), twin) || ".", destination);
  } else copy(real, top, fs.statSync(real), { top, real }, false);
}

/** Renames the others before it deletes them, so that a reader fails instead of copying a part of one. */
function publishSnapshot(): void {
  if (!fs.existsSync(to)) fs.renameSync(output, to);
  for (const name of fs.readdirSync(dirname(to))) {
    if (name === basename(to)) continue;
    const discarded = `${to}.${process.pid}.old`;
    fs.renameSync(join(dirname(to), name), discarded);
    remove(discarded);
  }
}

try {
  if (mode === "snapshot") remove(output);
  for (const path of request.paths) copyListed(join(path, ".").replace(/\/$/, ""));
  if (mode === "snapshot") publishSnapshot();
} catch (thrown) {
  console.error(thrown instanceof Error ? thrown.message : thrown);
  process.exitCode = 1;
}
