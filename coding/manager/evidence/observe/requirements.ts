/** Decides which files a check must have used for its success to say something about a change. */
import { type FileKind, hasTestName, isTypeTest, kindOf, languageOf } from "./file-kinds.ts";
import { type Project, listTests, packageOf, preferNamed } from "./project.ts";

/**
 * The check must use at least one of `files`.
 *
 * - `code`: the changed code.
 * - `test`: one changed test file.
 * - `package`: the tests of the changed package in `directory`.
 * - `repository`: all tests. This applies to a base commit, and to a changed package without tests of its own.
 */
export type Requirement =
  | { readonly kind: "code" | "test" | "repository"; readonly files: readonly string[] }
  | { readonly kind: "package"; readonly files: readonly string[]; readonly directory: string };

export function requirementsOfBase(project: Project): Requirement[] {
  const files = preferNamed(listTests(project));
  return files.length === 0 ? [] : [{ kind: "repository", files }];
}

/** Lists the changed files of these kinds that a check can read: those that still exist and are not empty. */
export function changedFiles(project: Project, changed: readonly string[], ...wanted: FileKind[]): string[] {
  return changed.filter(
    (path) => !project.emptyFiles.has(path) && wanted.some((kind) => project.kinds.get(path) === kind),
  );
}

/** `changed` includes deleted files. */
export function requirementsOfChange(project: Project, changed: readonly string[]): Requirement[] {
  const code = changedCode(project, changed);
  const tests = changedFiles(project, changed, "test");
  // If the check must use one of a package's tests anyway, the package needs no requirement of its own.
  const isImplied = ({ files }: Requirement): boolean => files.some((file) => tests.includes(file));
  return [
    ...(code.length === 0 ? [] : [{ kind: "code", files: code } as const]),
    ...tests.map((file) => ({ kind: "test", files: [file] }) as const),
    ...packageRequirements(project, changed).filter((requirement) => !isImplied(requirement)),
  ];
}

/** Data and types count only if no source changed, and types only in a project that tests them. */
function changedCode(project: Project, changed: readonly string[]): string[] {
  const source = changedFiles(project, changed, "source");
  if (source.length > 0) return source;
  const testsTypes = [...project.kinds.keys()].some(isTypeTest);
  return [...changedFiles(project, changed, "data"), ...(testsTypes ? changedFiles(project, changed, "types") : [])];
}

function packageRequirements(project: Project, changed: readonly string[]): Requirement[] {
  const kind = (path: string): FileKind => project.kinds.get(path) ?? kindOf(path);
  const relevant = changed.filter((path) => kind(path) !== "document");
  // A change to one package often edits a lockfile or shared data too, which does not make the root a changed package.
  const isIncidental = (path: string): boolean =>
    kind(path) === "settings" || (packageOf(project, path) === "." && !["source", "test"].includes(kind(path)));
  const essential = relevant.filter((path) => !isIncidental(path));
  const changedByPackage = groupByPackage(project, essential.length > 0 ? essential : relevant);
  const testsByPackage = groupByPackage(project, listTests(project));

  const requirements = [...changedByPackage].flatMap(([directory, paths]): Requirement | [] => {
    const tests = testsByPackage.get(directory);
    if (tests === undefined) return [];
    const source = paths.filter((path) => kind(path) === "source");
    return { kind: "package", directory, files: preferNamed(inLanguageOf(source, tests)) };
  });
  return changedByPackage.size > 0 && requirements.length === 0 ? requirementsOfBase(project) : requirements;
}

/** In a package with several languages, the tests of one say little about a change in another. */
function inLanguageOf(source: readonly string[], tests: readonly string[]): readonly string[] {
  const languages = new Set(source.map(languageOf));
  const matching = tests.filter((path) => languages.has(languageOf(path)));
  return matching.some((path) => hasTestName(path) || languageOf(path) === "rust") ? matching : tests;
}

function groupByPackage(project: Project, paths: readonly string[]): Map<string, string[]> {
  const groups = new Map<string, string[]>();
  for (const path of paths) {
    const directory = packageOf(project, path);
    const group = groups.get(directory) ?? [];
    group.push(path);
    groups.set(directory, group);
  }
  return groups;
}
