/**
 * Finds the files of a project that a coverage report names.
 *
 * A name may be a path in the checkout, a path from a source folder as in JaCoCo, or a path in a container. For the last
 * kind, the root is taken to be the directory under which most names are the project's files. So a library's `index.js` is
 * not mistaken for the project's.
 */
import { basename, isAbsolute, join, normalize, relative, resolve } from "node:path";

export type ReportPlace = {
  /** The paths of all the project's files. */
  readonly paths: ReadonlySet<string>;
  readonly checkout: string;
  /** The directories from which a relative name may start, the most likely first. */
  readonly directories: readonly string[];
};

/** Each file of a report has one or more names, of which the last is the shortest. */
export type Names = readonly string[];

/** Such as `/app/node_modules/sum/` or `/usr/lib/python3/site-packages/`. */
const LIBRARY_DIRECTORY = /(?:^|\/)(?:node_modules|vendor|(?:site|dist)-packages)\//;

const normalized = (name: string): string => normalize(name.replace(/^file:\/\//, "").replaceAll("\\", "/"));
const shortestOf = (names: Names): string => normalized(names.at(-1) ?? "");
export const fileNameOf = (names: Names): string => basename(shortestOf(names));

/** Returns the path of each file whose names can mean only one. */
export function resolveNames(place: ReportPlace, files: readonly Names[]): Map<Names, string> {
  const pathsByFileName = new Map<string, string[]>();
  for (const path of place.paths) {
    const known = pathsByFileName.get(basename(path)) ?? [];
    known.push(path);
    pathsByFileName.set(basename(path), known);
  }

  const resolved = new Map<Names, string>();
  for (const names of files) {
    const namesakes = pathsByFileName.get(fileNameOf(names)) ?? [];
    const path = namesakes.length === 0 ? undefined : (inCheckout(place, names) ?? inSourceFolder(namesakes, names));
    if (path !== undefined) resolved.set(names, path);
  }
  // A report that names files in the checkout was written here, so its other files are not the project's.
  return resolved.size > 0 ? resolved : underForeignRoot(place, files);
}

function inCheckout({ paths, checkout, directories }: ReportPlace, names: Names): string | undefined {
  return names
    .flatMap((name) => directories.map((directory) => resolve(directory, normalized(name))))
    .map((path) => relative(checkout, path))
    .find((path) => paths.has(path));
}

/** JaCoCo names `com/example/Sum.java` without `src/main/java`. */
function inSourceFolder(namesakes: readonly string[], names: Names): string | undefined {
  const name = shortestOf(names);
  const [path, ...others] = isAbsolute(name) ? [] : namesakes.filter((each) => each.endsWith(`/${name}`));
  return others.length === 0 ? path : undefined;
}

/** Returns nothing if two roots explain equally many names, and neither contains the other. */
function underForeignRoot(place: ReportPlace, files: readonly Names[]): Map<Names, string> {
  const byRoot = new Map<string, Map<Names, string>>();
  for (const names of files)
    for (const { root, path } of names.flatMap((name) => possibleRoots(place, normalized(name))))
      byRoot.set(root, (byRoot.get(root) ?? new Map<Names, string>()).set(names, path));

  const ranked = [...byRoot].toSorted(([a, ofA], [b, ofB]) => ofB.size - ofA.size || a.length - b.length);
  const [root = "", resolved = new Map<Names, string>()] = ranked[0] ?? [];
  const isAmbiguous = ranked.some(([other, { size }]) => size === resolved.size && !other.startsWith(root));
  return isAmbiguous ? new Map<Names, string>() : resolved;
}

/** Lists each way to split a name into a root and the path of one of the project's files. */
function possibleRoots(place: ReportPlace, name: string): { readonly root: string; readonly path: string }[] {
  const segments = name.split("/");
  return segments.flatMap((_segment, index) => {
    const root = `${segments.slice(0, index).join("/")}/`;
    const rest = segments.slice(index);
    const isPossible = index > 0 && !rest.includes("..") && !LIBRARY_DIRECTORY.test(root);
    const path = isPossible ? inCheckout(place, [join(...rest)]) : undefined;
    return path === undefined ? [] : { root, path };
  });
}
