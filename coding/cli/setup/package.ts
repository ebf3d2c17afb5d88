/** Describes a directory whose test command is wanted: a project's root, or one of its packages. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { upwards } from "../../setup/files.ts";

export type Package = {
  readonly directory: string;
  /** The directory and those above it, up to the root of the repository. */
  readonly around: readonly string[];
  readonly shell: NodeJS.ProcessEnv;
};

export function packageAt(path: string, shell: NodeJS.ProcessEnv): Package {
  const directory = resolve(path);
  const above = upwards(directory);
  const root = above.findIndex((each) => existsSync(join(each, ".git")));
  return { directory, around: root === -1 ? [directory] : above.slice(0, root + 1), shell };
}

export const hasFile = ({ directory }: Pick<Package, "directory">, ...names: readonly string[]): boolean =>
  names.some((name) => existsSync(join(directory, name)));
