/** Tells from a file's path what it is to a project's tests. */
import { basename, extname } from "node:path";
import { hasJoinedTestName, isShipped, isTestFile } from "../test-files.ts";

/**
 * - `test`: code that a test runner runs.
 * - `test-support`: a fixture, snapshot or helper, which tests may or may not use.
 * - `source`: other code. A file of an unknown type counts as source.
 * - `types`: declarations that no program loads when it runs.
 * - `data`: what code may load, such as a template.
 * - `settings`: a manifest, lockfile, build file or hidden file, or text that a program may or may not load. A check
 *   need not read it, but must run the tests of its package.
 * - `document`: what is written for people, or for tools other than the build.
 */
export type FileKind = "test" | "test-support" | "source" | "types" | "data" | "settings" | "document";

const words = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

const DOCUMENT_EXTENSIONS = words("md mdx markdown rst adoc asciidoc rdoc org pod tex pdf man 1 3 5 7 8");
const DATA_EXTENSIONS = words(`
  json json5 jsonc jsonl yaml yml toml ini cfg conf properties xml xsd csv tsv sql html htm css scss sass less po pot mo
  svg png jpg jpeg gif webp ico woff woff2 ttf zip gz tar bin dat pem crt key snap golden out expected stderr stdout log
  map patch diff txt in tmpl tpl j2 jinja`);
const SETTINGS_EXTENSIONS = words("lock lockb sum mod work cmake mk am ac gradle gemspec csproj sln bazel bzl nix");

/** Such as `LICENSE.txt`, `MIT-LICENSE` or `Changes`. */
const DOCUMENT_NAME =
  /^(?:readme|(?:\w+-)?licen[cs]e|unlicense|copying|copyright|notice|authors|contributors|maintainers|codeowners|changes|changelog|history|news|thanks|todo|install)(?:-\w+)?(?:\.txt|\.md)?$/i;
/** Such as `docs/logo.svg` or `changelog.d/12.bugfix`. */
const IN_DOCUMENT_DIRECTORY = /(?:^|\/)(?:docs?|man)\//;
const IN_CHANGELOG_DIRECTORY = /(?:^|\/)(?:changelog(?:\.d)?|newsfragments)\/[\w+-]*\d[^/]*$/;
/** Such as `src/prompts/review.md` or `fixtures/page.md`, which a program may load. */
const IN_RESOURCE_DIRECTORY = /(?:^|\/)(?:src|lib|resources|templates|prompts|_*fixtures?_*|test[_-]?data)\//;
/** Such as `.babelrc` or `.cargo/config.toml`. */
const IS_HIDDEN = /(?:^|\/)\./;
/** What only Git, a forge or an editor reads, such as `.gitignore` or `.github/workflows/ci.yml`. */
const IS_FOR_OTHER_TOOLS =
  /(?:^|\/)\.(?:(?:github|gitea|forgejo|gitlab|circleci|vscode|idea|changeset)\/|(?:gitignore|editorconfig|mailmap|gitlab-ci\.yml|travis\.yml)$)/;
/** Such as `constraints.txt` or `requirements/dev.txt`. A text file at the root may also be for people. */
const IS_SETTINGS_TEXT = /^[^/]+\.txt$|(?:^|\/)[\w.]*requirements\/[^/]+\.(?:txt|in)$/;
/** Such as `package.json` or `app.gemspec`. Each makes its directory a package. */
const MANIFEST =
  /^(?:package\.json|deno\.jsonc?|Cargo\.toml|go\.mod|pyproject\.toml|setup\.py|pom\.xml|build\.gradle(?:\.kts)?|composer\.json|mix\.exs|Package\.swift|pubspec\.yaml|.+\.(?:gemspec|csproj|cabal))$/;
/** Such as `Makefile`, `requirements-dev.txt` or `vite.config.ts`. */
const SETTINGS_NAME =
  /^(?:(?:GNUm|M|m)akefile|[Jj]ustfile|Rakefile|Gemfile|Dockerfile.*|BUILD|CMakeLists\.txt|meson\.build|settings\.gradle\.kts|setup\.cfg|(?:tox|pytest)\.ini|noxfile\.py|MANIFEST\.in|cotal\.yaml|requirements.*\.txt|.+-lock\.(?:json|yaml)|pnpm-workspace\.yaml|tsconfig.*\.json|.+\.config\.[cm]?[jt]s)$/;
/** Such as `index.d.ts` or `app.pyi`. */
const DECLARATIONS = /\.d\.[cm]?ts$|\.(?:pyi|rbs|rbi|flow)$/;
/** Such as `index.test-d.ts` or `test/types/app.ts`. */
const TYPE_TEST = /\.(?:test-d|spec-d|tst)\.[cm]?tsx?$|(?:^|\/)(?:test-d|tests?\/(?:types|typescript))\/.*\.[cm]?ts$/;

/** Such as `app.test.ts`, `app_test.go`, `test_app.py`, `tests.rs` or `AppTest.java`. */
const TEST_NAME =
  /(?:^|[._-])(?:(?:unit)?tests?|spec)\.\w+$|^test[_-]|^Test[A-Z]|(?:Tests?|Spec|[a-z\d]IT)\.\w+$|\.(?:t|bats)$/;
/** Such as `test_helper.rb`, `conftest.py` or `util.h`. */
const HELPER_NAME =
  /^(?:(?:test|spec)[_-]?)?(?:helpers?|utils?|common|setup|support|fixtures?|base|bootstrap)\.\w+$|^(?:_.*|conftest\.py|mod\.rs)$|\.(?:h|hh|hpp|hxx|inc)$/i;
/** Such as `scripts/test.sh` or `tests/run_tests.py`, which only start the tests. */
const TEST_STARTER = /(?:^|\/)(?:(?:scripts?|ci|hack|tools)\/[^/]+\.sh|run(?:[_-]?tests?)?\.\w+)$/;
/** Such as `testdata/app_test.go`. Nothing here is one of the project's own tests, whatever its name. */
const IN_FIXTURE_DIRECTORY =
  /(?:^|\/)(?:_*fixtures?_*|_*snapshots_*|__mocks__|test[_-]?data|vendor|third[_-]party|node_modules)\//;
/** Such as `test/helpers/server.js`. */
const IN_HELPER_DIRECTORY =
  /(?:^|\/)(?:helpers?|support|utils?|common|mocks?|stubs?|data|resources|samples|inputs?|expected|ui|compile-fail|bench\w*|fuzz\w*)\//;
/** Such as `t/basic.t`, `unittests/add.cc` or `Tests/AppTests/App.swift`. */
const IN_OTHER_TEST_DIRECTORY = /^t\/|(?:^|\/)(?:unit[_-]?tests?|Tests)\//;
/** In these languages, a runner finds tests only by their names. */
const NAMED_TESTS_ONLY = words("go py java kt rb php exs");

export const extensionOf = (path: string): string => extname(path).slice(1).toLowerCase();

export const isTypeTest = (path: string): boolean => TYPE_TEST.test(path);

/** Whether the name alone says that the file is a test, as opposed to its directory. */
export const hasTestName = (path: string): boolean => TEST_NAME.test(basename(path)) || hasJoinedTestName(path);

/** A manifest among fixtures or tests belongs to them, and is not a package of the project. */
export const isManifest = (path: string): boolean => MANIFEST.test(basename(path)) && !isAmongTests(path);

function isAmongTests(path: string): boolean {
  if (isShipped(path)) return false;
  // Go compiles every other file into its package, in whichever directory.
  if (extensionOf(path) === "go" && !path.includes("testdata/")) return path.endsWith("_test.go");
  return isTestFile(path) || hasTestName(path) || IN_OTHER_TEST_DIRECTORY.test(path) || isTypeTest(path);
}

export function kindOf(path: string): FileKind {
  const kind = kindOutsideTests(path);
  if (isForOtherTools(path) || basename(path).startsWith("README")) return kind;
  if (!isAmongTests(path)) return kind;
  return kind === "source" && isRunnable(path) ? "test" : "test-support";
}

function isRunnable(path: string): boolean {
  // Runners do not search hidden directories.
  if (IS_HIDDEN.test(path)) return false;
  if (IN_FIXTURE_DIRECTORY.test(path) || TEST_STARTER.test(path) || HELPER_NAME.test(basename(path))) return false;
  if (hasTestName(path) || isTypeTest(path)) return true;
  const extension = extensionOf(path);
  return extension !== "" && !NAMED_TESTS_ONLY.has(extension) && !IN_HELPER_DIRECTORY.test(path);
}

const isForOtherTools = (path: string): boolean => IS_FOR_OTHER_TOOLS.test(path) && languageOf(path) === "other";

function kindOutsideTests(path: string): FileKind {
  const [name, extension] = [basename(path), extensionOf(path)];
  if (isForOtherTools(path)) return "document";
  if (MANIFEST.test(name) || SETTINGS_NAME.test(name) || SETTINGS_EXTENSIONS.has(extension)) return "settings";
  if (DOCUMENT_NAME.test(name) || IN_CHANGELOG_DIRECTORY.test(path)) return "document";
  if (DOCUMENT_EXTENSIONS.has(extension))
    return IN_RESOURCE_DIRECTORY.test(path) && !IN_DOCUMENT_DIRECTORY.test(path) ? "settings" : "document";
  const isCode = !name.startsWith(".") && languageOf(path) !== "other";
  if ((IS_HIDDEN.test(path) && !isCode) || IS_SETTINGS_TEXT.test(path)) return "settings";
  if (DATA_EXTENSIONS.has(extension)) return IN_DOCUMENT_DIRECTORY.test(path) ? "document" : "data";
  return DECLARATIONS.test(name) ? "types" : "source";
}

const LANGUAGES = {
  javascript: words("js jsx cjs mjs ts tsx cts mts"),
  python: words("py"),
  ruby: words("rb"),
  perl: words("pm pl t"),
  php: words("php"),
  shell: words("sh bash zsh"),
  c: words("c cc cpp cxx h hh hpp hxx"),
  go: words("go"),
  rust: words("rs"),
  jvm: words("java kt scala groovy"),
} as const;
export type Language = keyof typeof LANGUAGES | "other";

const LANGUAGE_OF_EXTENSION = new Map(
  Object.entries(LANGUAGES).flatMap(([name, extensions]) => [...extensions].map((each) => [each, name as Language])),
);

export const languageOf = (path: string): Language => LANGUAGE_OF_EXTENSION.get(extensionOf(path)) ?? "other";

export const isGoOrRust = (path: string): boolean => ["go", "rust"].includes(languageOf(path));

/** A line that starts in the first column and is not a comment or the end of a block, such as `export const a = 1;`. */
const TOP_LEVEL_STATEMENT = /^[^\s/*})\]>|&].*/gm;
/** Such as `export interface Options {`, `import { A } from "./a";` or `export type { A };`. */
const TYPE_STATEMENT = /^(?:import (?!["'])|(?:export (?:default )?)?(?:type|interface|declare) |export \{\s*\})/;

/** Whether formatted TypeScript has only types, so that compilers drop the imports of its file. */
export const hasOnlyTypes = (text: string): boolean =>
  (text.match(TOP_LEVEL_STATEMENT) ?? []).every((line) => TYPE_STATEMENT.test(line));
