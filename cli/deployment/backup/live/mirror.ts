/**
 * Copies a directory that is in use. Each pass copies what has changed since the one before. Linux only.
 *
 * Invariants
 * 1. After a pass that finds no change, the copy is the directory as it was at one moment.
 * 2. A pass copies Git's objects last, so that the references in the copy have their commits.
 * 3. It runs as root on files that agents can change, so it never follows a link in the source or in the copy.
 */
import * as fs from "node:fs";

const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = fs.constants;
const MAX_PASSES = 5;
/** A file that changes twice within one tick of the kernel's clock keeps its timestamp. */
const CLOCK_TICK_MS = 20;
/** The entry has been removed, or replaced with one of another type. */
const REPLACED = ["ENOENT", "ELOOP", "EINVAL", "ENXIO"];
const GIT_ENTRIES = ["HEAD", "objects", "refs"];

/** Names need not be UTF-8, so the strings here have one character for each byte. */
const bytes = (path: string): Buffer => Buffer.from(path, "latin1");
const pathOf = (descriptor: number): string => `/proc/self/fd/${descriptor}`;
const namesIn = (path: string): string[] => fs.readdirSync(bytes(path), "latin1").toSorted();
const versionOf = ({ dev, ino, ctimeMs, size }: fs.Stats): string => `${dev}:${ino}:${ctimeMs}:${size}`;

/** `path` is relative to the source, and starts with a slash unless it is empty. */
type Folder = { readonly descriptor: number; readonly path: string; readonly isInGit: boolean };

function unlessReplaced<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (thrown) {
    if (REPLACED.includes((thrown as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw thrown;
  }
}

const chunk = Buffer.allocUnsafe(2 ** 20);

/** Ends even if the file shrinks or keeps growing meanwhile. */
function copyContents(source: number, target: Buffer, size: number): void {
  const copy = fs.openSync(target, "wx");
  for (let left = size; left > 0;) {
    const length = fs.readSync(source, chunk, 0, Math.min(left, chunk.length), null);
    if (length === 0) break;
    fs.writeFileSync(copy, chunk.subarray(0, length));
    left -= length;
  }
  fs.closeSync(copy);
}

function copyAttributes(target: Buffer, stats: fs.Stats): void {
  fs.lchownSync(target, stats.uid, stats.gid);
  if (!stats.isSymbolicLink()) fs.chmodSync(target, stats.mode);
  fs.lutimesSync(target, stats.atimeMs / 1000, stats.mtimeMs / 1000);
}

export class Mirror {
  readonly #source: string;
  readonly #target: string;
  readonly #isExcluded: (path: string) => boolean;
  /** The version that was copied, by path. */
  readonly #versions = new Map<string, string>();
  /** For files with hard links: the path of a copy, by version. */
  readonly #linkable = new Map<string, string>();
  readonly #objectFolders: Folder[] = [];
  #changed: string[] = [];

  constructor(source: string, target: string, isExcluded: (path: string) => boolean = () => false) {
    this.#source = source;
    this.#target = Buffer.from(target).toString("latin1");
    this.#isExcluded = isExcluded;
  }

  /** Makes passes until one finds no change. If none does, returns the paths that changed in the last. */
  settle(): string[] {
    let changed = this.pass();
    for (let passes = 1; passes < MAX_PASSES && changed.length > 0; passes += 1) changed = this.pass();
    return changed;
  }

  /** Returns the paths that have changed. */
  pass(): string[] {
    this.#changed = [];
    const descriptor = fs.openSync(this.#source, O_RDONLY);
    this.#copyFolder({ descriptor, path: "", isInGit: false });
    fs.closeSync(descriptor);
    for (const folder of this.#objectFolders) this.#copyObjects(folder);
    this.#objectFolders.length = 0;
    return [...new Set(this.#changed)].map((path) => bytes(path).toString());
  }

  /** Repeats, because Git may be moving objects into a pack. */
  #copyObjects(folder: Folder): void {
    for (let passes = 0; passes < MAX_PASSES; passes += 1) {
      const before = this.#changed.length;
      this.#copyFolder(folder);
      if (this.#changed.length === before) break;
    }
    fs.closeSync(folder.descriptor);
  }

  #copyFolder({ descriptor, path, isInGit: isParentInGit }: Folder): void {
    const target = bytes(this.#target + path);
    if (fs.lstatSync(target, { throwIfNoEntry: false })?.isDirectory() !== true) {
      this.#remove(path);
      fs.mkdirSync(target);
    }
    const all = unlessReplaced(() => namesIn(pathOf(descriptor))) ?? [];
    const isGit = GIT_ENTRIES.every((name) => all.includes(name));
    const isInGit = isGit || isParentInGit;
    // After a restore, nothing would release a lock of Git's.
    const isWanted = (name: string): boolean =>
      !(isInGit && name.endsWith(".lock")) && !this.#isExcluded(`${path}/${name}`);
    const names = new Set(all.filter(isWanted));
    for (const name of namesIn(this.#target + path)) if (!names.has(name)) this.#remove(`${path}/${name}`);
    for (const name of names) {
      const child = `${path}/${name}`;
      const opened = this.#copyOrOpen(bytes(`${pathOf(descriptor)}/${name}`), child);
      if (opened === undefined) continue;
      const folder = { descriptor: opened, path: child, isInGit };
      if (isGit && name === "objects") this.#objectFolders.push(folder);
      else {
        this.#copyFolder(folder);
        fs.closeSync(opened);
      }
    }
    copyAttributes(target, fs.fstatSync(descriptor));
  }

  /** Copies a file or a link, or returns the descriptor of a directory. Sockets and pipes are left out. */
  #copyOrOpen(source: Buffer, path: string): number | undefined {
    const found = fs.lstatSync(source, { throwIfNoEntry: false });
    if (found !== undefined && this.#versions.get(path) === versionOf(found)) return undefined;
    if (found?.isDirectory() !== true) this.#remove(path);
    if (found === undefined) return undefined;
    if (found.isSymbolicLink()) this.#copyLink(source, path, found);
    if (found.isSocket() || found.isFIFO()) this.#versions.set(path, versionOf(found));
    if (!found.isFile() && !found.isDirectory()) return undefined;
    const descriptor = unlessReplaced(() => fs.openSync(source, O_RDONLY | O_NOFOLLOW | O_NONBLOCK));
    const stats = descriptor === undefined ? undefined : fs.fstatSync(descriptor);
    if (stats?.isDirectory() === true) return descriptor;
    this.#remove(path);
    if (descriptor === undefined) return undefined;
    if (stats?.isFile() === true) this.#copyFile(descriptor, path, stats);
    fs.closeSync(descriptor);
    return undefined;
  }

  #copyLink(source: Buffer, path: string, stats: fs.Stats): void {
    const text = unlessReplaced(() => fs.readlinkSync(source, "buffer"));
    if (text === undefined) return;
    fs.symlinkSync(text, bytes(this.#target + path));
    copyAttributes(bytes(this.#target + path), stats);
    this.#versions.set(path, versionOf(stats));
  }

  #copyFile(descriptor: number, path: string, stats: fs.Stats): void {
    const [target, version] = [bytes(this.#target + path), versionOf(stats)];
    const isSettled = Math.abs(Date.now() - stats.ctimeMs) > CLOCK_TICK_MS;
    const other = this.#linkable.get(version);
    if (other !== undefined && this.#versions.get(other) === version) fs.linkSync(bytes(this.#target + other), target);
    else {
      copyContents(descriptor, target, stats.size);
      copyAttributes(target, stats);
    }
    if (isSettled) this.#versions.set(path, version);
    if (stats.nlink > 1) this.#linkable.set(version, path);
  }

  /** Removes what the copy has at this path, and counts that as a change. */
  #remove(path: string): void {
    const target = bytes(this.#target + path);
    const found = fs.lstatSync(target, { throwIfNoEntry: false });
    if (found?.isDirectory() === true) {
      for (const name of namesIn(this.#target + path)) this.#remove(`${path}/${name}`);
      fs.rmdirSync(target);
    } else if (found !== undefined) fs.unlinkSync(target);
    this.#versions.delete(path);
    this.#changed.push(path);
  }
}
