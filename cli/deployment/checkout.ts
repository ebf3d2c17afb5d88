/** The operator's checkout, as a container sees it. Every path is relative to its root. */
import { chmodSync, existsSync, lchownSync, lstatSync, mkdirSync, readdirSync, statSync } from "node:fs";
import { dirname, isAbsolute, join, normalize, relative } from "node:path";
import { readIfThere } from "../../shared/core/files.ts";
import { writePrivateInSharedFolder } from "../../shared/identity/keys/folder.ts";

export type Owner = { readonly uid: number; readonly gid: number };

/** The user of every container but the manager's. */
export const CONTAINER_USER: Owner = { uid: 1000, gid: 1000 };

export function setOwner(path: string, { uid, gid }: Owner): void {
  const current = lstatSync(path);
  if (current.uid !== uid || current.gid !== gid) lchownSync(path, uid, gid);
}

export class Checkout {
  readonly root: string;
  /** The same directory's path on the host. */
  readonly hostRoot: string;
  readonly owner: Owner;

  constructor(root: string, hostRoot = root) {
    this.root = root;
    this.hostRoot = hostRoot;
    this.owner = statSync(root);
  }

  path(file: string): string {
    return join(this.root, file);
  }

  /** Converts a path that the operator wrote. Returns `undefined` if it is outside the checkout. */
  fromHostPath(path: string): string | undefined {
    const file = isAbsolute(path) ? relative(this.hostRoot, path) : normalize(path);
    return file.split("/")[0] === ".." ? undefined : file;
  }

  has(file: string): boolean {
    return existsSync(this.path(file));
  }

  read(file: string): string | undefined {
    return readIfThere(this.path(file));
  }

  /** The file itself, or the files directly in a folder. */
  filesAt(path: string): string[] {
    const isFile = (file: string): boolean => statSync(this.path(file), { throwIfNoEntry: false })?.isFile() === true;
    if (isFile(path)) return [path];
    const names = this.has(path) ? readdirSync(this.path(path)).toSorted() : [];
    return names.map((name) => join(path, name)).filter(isFile);
  }

  /** Replaces the file atomically, unless it has this text already. Only the checkout's owner can read a secret. */
  write(file: string, text: string, access: "secret" | "public"): void {
    const path = this.path(file);
    this.makeFolder(dirname(file));
    if (this.read(file) !== text) writePrivateInSharedFolder(path, text);
    chmodSync(path, access === "secret" ? 0o600 : 0o644);
    setOwner(path, this.owner);
  }

  makeFolder(folder: string): void {
    if (this.has(folder)) return;
    this.makeFolder(dirname(folder));
    mkdirSync(this.path(folder), { mode: 0o755 });
    setOwner(this.path(folder), this.owner);
  }
}
