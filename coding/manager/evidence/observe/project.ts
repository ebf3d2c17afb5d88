/** Describes a commit's files and packages. It reads Git's objects, so it leaves the access times in a checkout alone. */
import { basename, dirname, join, relative } from "node:path";
import { z } from "zod";
import { upwards } from "../../../setup/files.ts";
import { parseToml } from "../../../../shared/core/toml.ts";
import type { Git } from "../../processes/git.ts";
import { type Producer, readTextRange } from "../../processes/stream-text.ts";
import { type FileKind, hasOnlyTypes, hasTestName, isGoOrRust, isManifest, kindOf, languageOf } from "./file-kinds.ts";

export type Revision = { readonly git: Git; readonly repository: string; readonly commit: string };

export type Project = Revision & {
  /** The regular files, without links and submodules. */
  readonly kinds: ReadonlyMap<string, FileKind>;
  readonly emptyFiles: ReadonlySet<string>;
  /** The directories that have a manifest or Go tests. */
  readonly packages: ReadonlySet<string>;
  /** The Rust source files that also have tests. */
  readonly inlineTests: ReadonlySet<string>;
  /** The Go and Rust files that a compiler reads and may then leave out. */
  readonly conditional: ReadonlySet<string>;
};

/** For `git grep`. Such as `#[test]` or `#[tokio::test]`. */
const RUST_TEST = String.raw`^[[:space:]]*#\[([a-z_]+::)?(rs)?test[](]`;
/** For `git grep`. Such as `//go:build integration` or `#![cfg(feature = "net")]`. */
const BUILD_CONDITION = String.raw`^(//go:build |// \+build |#!\[cfg\()`;
/** Such as `file_windows.go` or `sum_arm64_test.go`. */
const GO_PLATFORM_FILE =
  /_(?:aix|android|darwin|dragonfly|\w+bsd|illumos|ios|js|linux|plan9|solaris|wasip1|windows|zos|386|amd64|arm|arm64|loong64|mips\w*|ppc64\w*|riscv64|s390x|wasm)(?:_test)?\.go$/;
/** Such as `module example.com/app`. */
const GO_MODULE = /^module\s+"?(?<name>[^\s"]+)/m;
const TYPESCRIPT_FILE = /\.[cm]?ts$/;
/** Further changed TypeScript files count as source without a look at their content. */
const MAX_INSPECTED_FILES = 20;
/** So do longer ones. */
const MAX_FILE_CHARACTERS = 4_000_000;

const Named = z.object({ name: z.string() });
const CargoManifest = z.object({
  package: Named.optional().catch(undefined),
  lib: Named.optional().catch(undefined),
  bin: z.array(Named).catch([]),
});

/** Returns at most `MAX_FILE_CHARACTERS` of the file's start. */
export function readFile({ git, repository, commit }: Revision, path: string): Promise<string> {
  const content: Producer = (stream) => git.run(repository, ["cat-file", "blob", `${commit}:${path}`], stream);
  return readTextRange(content, 0, MAX_FILE_CHARACTERS);
}

/** Telling the kinds of 100,000 files takes a second, and the next commit has nearly the same paths. */
let lastKinds: ReadonlyMap<string, FileKind> = new Map();

function kindsOf(paths: readonly string[]): Map<string, FileKind> {
  const kinds = new Map<string, FileKind>();
  for (const path of paths) kinds.set(path, lastKinds.get(path) ?? kindOf(path));
  lastKinds = new Map(kinds);
  return kinds;
}

export async function readProject(revision: Revision, changed: readonly string[]): Promise<Project> {
  const { git, repository, commit } = revision;
  const files = await git.regularFiles(repository, commit);
  const kinds = kindsOf(files.map(({ path }) => path));
  const emptyFiles = new Set(files.filter(({ bytes }) => bytes === 0).map(({ path }) => path));
  const typescript = changed.filter((path) => kinds.get(path) === "source" && TYPESCRIPT_FILE.test(path));
  for (const path of typescript.slice(0, MAX_INSPECTED_FILES)) {
    const text = await readFile(revision, path);
    if (text.length < MAX_FILE_CHARACTERS && hasOnlyTypes(text)) kinds.set(path, "types");
  }

  const paths = [...kinds.keys()];
  const isGoTest = (path: string): boolean => kinds.get(path) === "test" && languageOf(path) === "go";
  const hasRust = paths.some((path) => languageOf(path) === "rust");
  const changesGoOrRust = changed.some(isGoOrRust);
  const withTests = hasRust ? await searchFiles(revision, RUST_TEST, ["*.rs"]) : [];
  const withCondition = changesGoOrRust ? await searchFiles(revision, BUILD_CONDITION, ["*.go", "*.rs"]) : [];
  return {
    ...revision,
    kinds,
    emptyFiles,
    packages: new Set(paths.filter((path) => isManifest(path) || isGoTest(path)).map((path) => dirname(path))),
    inlineTests: new Set(withTests.filter((path) => kinds.get(path) === "source")),
    conditional: new Set([...withCondition, ...paths.filter((path) => GO_PLATFORM_FILE.test(path))]),
  };
}

/** Lists the files among `globs` in which a line matches an extended regular expression. */
export async function searchFiles(
  { git, repository, commit }: Revision,
  pattern: string,
  globs: string[],
): Promise<string[]> {
  const args = ["grep", "-z", "-l", "--no-color", "-E", "-e", pattern, commit, "--", ...globs];
  return (await git.list(repository, args, { isQuery: true })).map((entry) => entry.slice(`${commit}:`.length));
}

/** Returns the directory of a file's package, which is `.` if there is no other. In Go, each directory is a package. */
export function packageOf({ packages }: Project, path: string): string {
  if (languageOf(path) === "go") return dirname(path);
  return upwards(dirname(path)).find((directory) => packages.has(directory)) ?? ".";
}

/** Lists the files that have tests. */
export const listTests = ({ kinds, emptyFiles, inlineTests }: Project): string[] =>
  [...kinds].flatMap(([path, kind]) =>
    (kind === "test" && !emptyFiles.has(path)) || inlineTests.has(path) ? path : [],
  );

/** If some C or C++ tests are named as such, the other programs in their directories are often demos or tools. */
export function preferNamed(tests: readonly string[]): readonly string[] {
  const named = new Set(tests.filter(hasTestName).map(languageOf));
  return tests.filter((path) => languageOf(path) !== "c" || hasTestName(path) || !named.has("c"));
}

/** Returns the names by which `go test` or `cargo test` reports the package of a file. */
export async function reportedNames(project: Project, path: string): Promise<string[]> {
  const isGo = languageOf(path) === "go";
  const manifest = upwards(dirname(path))
    .map((directory) => join(directory, isGo ? "go.mod" : "Cargo.toml"))
    .find((file) => project.kinds.has(file));
  if (manifest === undefined) return [];
  const text = await readFile(project, manifest);
  if (isGo) return [join(GO_MODULE.exec(text)?.groups?.["name"] ?? "", relative(dirname(manifest), dirname(path)))];
  const { package: crate, lib, bin } = CargoManifest.parse(parseToml(text));
  const names = [crate, lib, ...bin].flatMap((target) => target?.name ?? []);
  return [...names, ...(path.includes("src/bin/") ? [basename(path, ".rs")] : [])].map((name) =>
    name.replaceAll("-", "_"),
  );
}
