/** Finds the edits that change how a project's tests, hooks or CI run. */
import { basename } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { ChangeFinding } from "../../../contract/evidence.ts";
import { isObject, parseJson } from "../../../../shared/core/contract/json.ts";
import { keysAndStrings, parseToml } from "../../../../shared/core/toml.ts";
import type { ChangedFile } from "../../processes/git-output.ts";
import { isTestFile } from "../test-files.ts";

/** Read a file as it is before and after the change. A missing file is empty. */
export type FileVersions = {
  readonly before: (path: string) => Promise<string>;
  readonly after: (path: string) => Promise<string>;
};

type Table = Record<string, unknown>;

/** Files of which every part matters. */
const CONFIGURATION_FILES = Object.values({
  // vitest.config.ts, web/karma.conf.js
  javaScriptRunner: /(?:^|\/)(?:jest|vitest|vite|karma|playwright|ava)\.(?:config|workspace|setup|conf)\.\w+$/,
  // .mocharc.yml
  mocha: /(?:^|\/)\.mocharc\.\w+$/,
  packageManager: /(?:^|\/)(?:\.npmrc|pnpm-workspace\.yaml)$/,
  // pytest.ini, tests/conftest.py
  python: /(?:^|\/)(?:pytest\.ini|pytest\.toml|tox\.ini|noxfile\.py|conftest\.py|sitecustomize\.py)$/,
  make: /(?:^|\/)(?:GNUmakefile|Makefile|makefile)$/,
  go: /(?:^|\/)go\.work$/,
  // .cargo/config.toml
  cargo: /(?:^|\/)\.cargo\/config(?:\.toml)?$/,
  // cotal.yaml anywhere, and do.js in the root
  cotal: /(?:^|\/)cotal\.yaml$|^do\.js$/,
  // .pre-commit-config.yaml, commitlint.config.js, .lintstagedrc
  hookSettings: /(?:^|\/)(?:\.pre-commit-config\.yaml|\.?commitlint\S*|\.?lint-?staged\S*)$/,
  // .husky/pre-commit, .github/workflows/ci.yml
  hooksAndCi: /^(?:\.husky|\.githooks|\.github\/workflows)\//,
});

/** Files that mostly hold other things. Each function returns the part of one that decides how the tests run. */
const MANIFEST_PARTS = new Map<string, (text: string) => unknown>([
  ["package.json", packageJsonPart],
  ["pyproject.toml", pyprojectPart],
  ["setup.cfg", setupCfgPart],
  ["Cargo.toml", cargoPart],
]);
/** Further manifests are reported without being read. */
const MAX_MANIFESTS = 50;

const PACKAGE_JSON_FIELDS = ["scripts", "workspaces", "jest", "mocha", "ava", "lint-staged", "commitlint"];
/** As in `[tool.pytest.ini_options]`, or `test = ["pytest>=8"]`. */
const PYTHON_RUNNER = /pytest|tox/;
/** The position before a line such as `[tool:pytest]`. */
const INI_SECTION_START = /^(?=\[)/m;

/** What separates the words of `sh ./run.sh && node "check.js"`. */
const WORD_SEPARATOR = /[\s;&|"'\\]+/;
/** `run.sh`, or a name without an extension such as `bin/check`. */
const SHELL_SCRIPT = /\.sh$|(?:^|\/)[^.]+$/;
/** `check.js`, `check.mts` or `check.py`. */
const OTHER_SCRIPT = /\.(?:[cm]?[jt]s|py)$/;

/** `command` is the command line of the tests. */
export async function findCheckConfiguration(
  files: readonly ChangedFile[],
  versions: FileVersions,
  command: string,
): Promise<ChangeFinding[]> {
  const scripts = scriptsNamedIn(`${command} ${testScriptOf(await versions.before("package.json"))}`);
  let manifests = 0;
  const changesCheck = async ({ oldPath, path }: ChangedFile): Promise<boolean> => {
    if (isConfigurationFile(oldPath) || isConfigurationFile(path) || scripts.has(oldPath)) return true;
    const partOf = MANIFEST_PARTS.get(basename(path));
    if (partOf === undefined) return false;
    manifests += 1;
    if (manifests > MAX_MANIFESTS) return true;
    return !isDeepStrictEqual(partOf(await versions.before(oldPath)), partOf(await versions.after(path)));
  };

  const findings: ChangeFinding[] = [];
  for (const file of files) {
    if (await changesCheck(file)) findings.push({ kind: "check-configuration", path: file.path });
  }
  return findings;
}

const isConfigurationFile = (path: string): boolean => CONFIGURATION_FILES.some((pattern) => pattern.test(path));

/** Returns the words of a command line that could be scripts which run the tests. A test file itself is not one. */
function scriptsNamedIn(commandLine: string): Set<string> {
  const paths = commandLine.split(WORD_SEPARATOR).map((word) => (word.startsWith("./") ? word.slice(2) : word));
  return new Set(paths.filter((path) => SHELL_SCRIPT.test(path) || (OTHER_SCRIPT.test(path) && !isTestFile(path))));
}

const asTable = (value: unknown): Table => (isObject(value) ? value : {});

const parsePackageJson = (text: string): Table => asTable(parseJson(text));

function testScriptOf(packageJson: string): string {
  const script = asTable(parsePackageJson(packageJson)["scripts"])["test"];
  return typeof script === "string" ? script : "";
}

function packageJsonPart(text: string): unknown {
  const manifest = parsePackageJson(text);
  return PACKAGE_JSON_FIELDS.map((field) => manifest[field]);
}

/** Returns the tables that mention a test runner in their name, or in one of their own settings. */
function pyprojectPart(text: string): unknown {
  const tables = listTables(parseToml(text), "");
  return new Map(tables.filter((table) => keysAndStrings(table).some((word) => PYTHON_RUNNER.test(word))));
}

function setupCfgPart(text: string): unknown {
  const sections = text.split(INI_SECTION_START).map((section) => section.trim());
  return sections.filter((section) => PYTHON_RUNNER.test(section));
}

function cargoPart(text: string): unknown {
  const manifest = parseToml(text);
  return {
    testTargets: manifest["test"],
    library: manifest["lib"],
    members: ownSettings(asTable(manifest["workspace"])),
    profile: asTable(manifest["profile"])["test"],
    findsTests: asTable(manifest["package"])["autotests"],
  };
}

/** Lists a TOML table and those inside it, each with its dotted name and its own settings. */
function listTables(table: Table, name: string): [name: string, settings: Table][] {
  const inner = Object.entries(table).flatMap(([key, value]) =>
    isObject(value) ? listTables(value, `${name}.${key}`) : [],
  );
  return [[name, ownSettings(table)], ...inner];
}

/** Leaves out the tables inside a table. */
const ownSettings = (table: Table): Table =>
  Object.fromEntries(Object.entries(table).filter(([, value]) => !isObject(value)));
