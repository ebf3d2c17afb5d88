/** Compares the packages that an interpreter sees with the project's lockfile. */
import { join } from "node:path";
import { enclosing } from "../../../setup/files.ts";
import { type LockedPackage, lockedPackages, projectName } from "../../../setup/python-manifests.ts";
import type { Site } from "../../../setup/site.ts";

export type InstalledPackage = { readonly name: string; readonly version: string };

const LOCKFILES = ["uv.lock", "poetry.lock", "pdm.lock", "Pipfile.lock"];
/** These come with an environment, and tools leave them as they are. */
const INSTALLERS = ["pip", "setuptools", "wheel"];
/** `Typing_Extensions` and `typing-extensions` are one package. */
const NAME_SEPARATORS = /[-_.]+/g;
/** What does not make another release: the zeros in `2024.07.04` and `1.2.0`, and the build in `2.1+cpu`. */
const INSIGNIFICANT = /\b0+(?=\d)|(?:\.0+)+(?=\+|$)|\+.*/g;

export const normalName = (name: string): string => name.toLowerCase().replaceAll(NAME_SEPARATORS, "-");
const isSameRelease = (a: string, b: string): boolean =>
  a.replaceAll(INSIGNIFICANT, "") === b.replaceAll(INSIGNIFICANT, "");

/** `installed` is in the order of the search path. Of several lockfiles, the packages have to match only one. */
export function findOtherVersions(site: Site, installed: readonly InstalledPackage[]): string[] {
  const imported = new Map(installed.toReversed().map(({ name, version }) => [normalName(name), version]));
  for (const directory of enclosing(site)) {
    const exempt = [...INSTALLERS, normalName(projectName(site.path, directory) ?? "")];
    const differences = LOCKFILES.flatMap((name) => {
      const locked = lockedPackages(site.path, join(directory, name)).filter(
        (each) => !exempt.includes(normalName(each.name)),
      );
      return locked.length === 0 ? [] : [compare(name, locked, imported)];
    });
    if (differences.length > 0) return differences.some((each) => each.length === 0) ? [] : differences.flat();
  }
  return [];
}

function compare(lockfile: string, locked: readonly LockedPackage[], imported: ReadonlyMap<string, string>): string[] {
  return [...imported].flatMap(([name, version]) => {
    const allowed = locked.flatMap((each) => (normalName(each.name) === name ? (each.version ?? []) : []));
    if (allowed.length === 0 || allowed.some((each) => isSameRelease(each, version))) return [];
    return `Python has ${name} ${version}, but ${lockfile} has ${allowed.join(" and ")}.`;
  });
}
