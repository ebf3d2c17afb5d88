/** Checks that each lockfile pins every package and names no registry. See "Updating dependencies" in CONTRIBUTING.md. */
import { type Finding, type Tree } from "./tree.ts";

const LOCKFILE = "package-lock.json";

export function checkLockfile(tree: Tree): Finding {
  if (!tree.files.includes(LOCKFILE)) return { problems: [`${LOCKFILE} is missing`] };
  const lockfiles = tree.files.filter((file) => file === LOCKFILE || file.endsWith(`/${LOCKFILE}`));
  return { problems: lockfiles.flatMap((file) => problemsOf(file, tree.read(file))) };
}

function problemsOf(file: string, text: string): string[] {
  const packages = field(JSON.parse(text), "packages");
  if (!isRecord(packages)) return [`${file} has no "packages"`];

  const problems = Object.entries(packages)
    .filter(([, entry]) => field(entry, "resolved") !== undefined)
    .map(
      ([name]) => `${file}: ${name} has a registry URL ("resolved"); install with --omit-lockfile-registry-resolved`,
    );

  for (const [name, entry] of Object.entries(packages)) {
    const isFetched = name !== "" && field(entry, "inBundle") !== true;
    if (isFetched && field(entry, "integrity") === undefined) problems.push(`${file}: ${name} has no checksum`);
  }
  return problems;
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}

function field(value: unknown, name: string): unknown {
  return isRecord(value) ? value[name] : undefined;
}
