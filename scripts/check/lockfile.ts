/** Checks that the lockfile pins every package and names no registry. See "Updating dependencies" in CONTRIBUTING.md. */
import { type Finding, type Tree } from "./tree.ts";

const LOCKFILE = "package-lock.json";

export function checkLockfile(tree: Tree): Finding {
  if (!tree.files.includes(LOCKFILE)) return { problems: [`${LOCKFILE} is missing`] };
  const packages = field(JSON.parse(tree.read(LOCKFILE)), "packages");
  if (!isRecord(packages)) return { problems: [`${LOCKFILE} has no "packages"`] };

  const problems = Object.entries(packages)
    .filter(([, entry]) => field(entry, "resolved") !== undefined)
    .map(
      ([name]) =>
        `${LOCKFILE}: ${name} has a registry URL ("resolved"); install with --omit-lockfile-registry-resolved`,
    );

  for (const [name, entry] of Object.entries(packages)) {
    const isFetched = name !== "" && field(entry, "inBundle") !== true;
    if (isFetched && field(entry, "integrity") === undefined) problems.push(`${LOCKFILE}: ${name} has no checksum`);
  }
  return { problems };
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}

function field(value: unknown, name: string): unknown {
  return isRecord(value) ? value[name] : undefined;
}
