/**
 * Finds what in a change could make its tests say too little, or must not land. It reads the commits from the user's
 * repository, where an agent cannot alter the answer. These are heuristics: finding nothing proves nothing.
 */
import { statSync } from "node:fs";
import { basename, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { ChangeFinding } from "../../../../shared/changes/contract/evidence.ts";
import { GIT_DIFF } from "../../../../shared/changes/contract/workspace.ts";
import { isObject, parseJson } from "../../../../shared/core/contract/json.ts";
import { tryReadFile } from "../../../../shared/core/files.ts";
import { type Git, GitError } from "../processes/git.ts";
import type { WorktreeRecord } from "../worktrees/records.ts";
import { isTestFile } from "./test-files.ts";

const TEST_DECLARATIONS = [
  /^\s*(?:await )?[xf]?(?:t\.)?(?:it|test)(?:\.\w+)*\(\s*["'`](.{1,200}?)["'`]/,
  /^\s*(?:async )?def (test\w*)/,
  /^func (Test\w*)\(/,
];
/** Rust and Java mark a test on the line before its name. */
const TEST_ATTRIBUTE = /^\s*(?:#\[(?:\w+::)?test\b|@Test\b)/;
const SKIP =
  /\b(?:it|test|describe|suite|context|this|t)\.(?:skip|only|todo|skipIf|fails|failing)\b|\b(?:x(?:it|test|describe)|fit|fdescribe)\(|[{,] *(?:skip|todo|only): *(?!false)\S|\bpytest\.(?:mark\.)?(?:skip|xfail|importorskip)|@(?:unittest\.)?(?:skip|expectedFailure)|\.skipTest\(|\b[tb]\.Skip(?:f|Now)?\(|^\/\/go:build |@(?:Disabled|Ignore)\b/;
const CONFLICT_MARKER = /^(?:<{7}|>{7})(?: |$)/;
const SECRETS: readonly (readonly [string, RegExp])[] = [
  ["a private key", /-----BEGIN [A-Z ]{0,20}PRIVATE KEY/],
  [
    "an access token",
    /\b(?:A[KS]IA[A-Z0-9]{16}|gh[pousr]_\w{30}|github_pat_\w{30}|glpat-[\w-]{20}|xox[baprs]-[\w-]{10}|[sr]k_live_\w{10}|sk-[\w-]{20}|AIza[\w-]{35}|npm_[A-Za-z0-9]{36})/,
  ],
  ["a password in a URL", /:\/\/[\w.-]{1,64}:(?![$<{]|password@)[^\s:@/]{8,128}@/],
  [
    "a literal key or password",
    /(?:secret|token|passw(?:or)?d|api_?key)\w{0,30}["']? ?[:=] ?["']?(?=[\w+/=-]{0,60}\d)(?=[\w+/=-]{0,60}[a-z])[\w+/=-]{20,200}(?:["';,\s]|$)/i,
  ],
];
const SECRET_FILE =
  /^(?:\.env(?:\.(?!example|sample|template|dist)\w+)?|id_(?:rsa|ecdsa|ed25519)|\.netrc|.*\.(?:p12|pfx))$/;
const CHECK_FILE =
  /(?:^|\/)(?:(?:jest|vitest|vite|karma|playwright|ava)\.(?:config|workspace|setup|conf)\.\w+|\.mocharc\.\w+|\.npmrc|pnpm-workspace\.yaml|pytest\.(?:ini|toml)|tox\.ini|noxfile\.py|conftest\.py|sitecustomize\.py|(?:GNUm|M|m)akefile|go\.work|\.cargo\/config(?:\.toml)?|cotal\.yaml|\.pre-commit-config\.yaml|\.?commitlint\S*|\.?lint-?staged\S*)$|^(?:\.husky|\.githooks|\.github\/workflows)\/|^do\.js$/;
/** Files that mostly hold other things, and the part of each that decides how the tests run. */
const CHECK_PARTS: Readonly<Record<string, (text: string) => unknown>> = {
  "package.json": (text) =>
    ["scripts", "workspaces", "jest", "mocha", "ava", "lint-staged", "commitlint"].map((key) => manifestOf(text)[key]),
  "pyproject.toml": (text) => sections(text, /pytest|tox/),
  "setup.cfg": (text) => sections(text, /pytest|tox/),
  "Cargo.toml": (text) => sections(text, /^\[+(?:test|lib|workspace|profile\.test)\]|\nautotests/),
};
const MAX_MANIFESTS = 50;
const MAX_COPIED_BYTES = 64 * 1024;

function manifestOf(text: string): Record<string, unknown> {
  const value = parseJson(text.replace(/^\uFEFF/, ""));
  return isObject(value) ? value : {};
}

const sections = (text: string, name: RegExp): string[] =>
  text
    .split(/^(?=\[)/m)
    .map((section) => section.trim())
    .filter((section) => name.test(section));

type Range = { readonly base: string; readonly commit: string };
type Line = { readonly path: string; readonly line: number; readonly text: string; readonly isAdded: boolean };

/** `command` is the command line of the tests. */
export async function findInChange(
  git: Git,
  record: WorktreeRecord,
  range: Range,
  command = "",
): Promise<ChangeFinding[]> {
  const { repository } = record;
  const { base, commit } = range;
  const show = (revision: string, path: string): Promise<string> =>
    git.run(repository, ["cat-file", "blob", `${revision}:${path}`]).catch(orEmpty);
  const fields = await git.list(repository, ["diff-tree", "-r", "-z", "-M", "--name-status", base, commit]);
  const scripts = fields.length === 0 ? "" : JSON.stringify(manifestOf(await show(base, "package.json"))["scripts"]);
  const testScript = /"test":"((?:[^"\\]|\\.)*)"/.exec(scripts)?.[1];
  const named = new Set(`${command} ${testScript}`.split(/[\s;&|"'\\]+/).map((word) => word.replace(/^\.\//, "")));
  const findings: ChangeFinding[] = [];
  let manifests = 0;
  for (let index = 0; index < fields.length;) {
    const [letter] = fields[index++] ?? "";
    const from = fields[index++] ?? "";
    const path = letter === "R" ? (fields[index++] ?? "") : from;
    if (isTestFile(from) && (letter === "D" || !isTestFile(path))) findings.push({ kind: "deleted-test", path: from });
    if (letter === "A" && SECRET_FILE.test(basename(path))) findings.push({ kind: "secret", path });
    const part = Object.hasOwn(CHECK_PARTS, basename(path)) ? CHECK_PARTS[basename(path)] : undefined;
    const isPartChanged = async (): Promise<boolean> =>
      part !== undefined &&
      ((manifests += 1) > MAX_MANIFESTS ||
        !isDeepStrictEqual(part(await show(base, from)), part(await show(commit, path))));
    const isRun =
      named.has(from) &&
      (/\.sh$|(?:^|\/)[^.]+$/.test(from) || (/\.(?:[cm]?[jt]s|py)$/.test(from) && !isTestFile(from)));
    if ([from, path].some((each) => CHECK_FILE.test(each)) || isRun || (await isPartChanged()))
      findings.push({ kind: "check-configuration", path });
  }
  if (fields.length === 0) return findings;
  const gone = new Set(findings.flatMap(({ kind, path }) => (kind === "deleted-test" ? path : [])));
  const lines = await changedLines(git, repository, range);
  if (lines === undefined) return [{ kind: "not-searched", path: "." }, ...findings];
  return [
    ...findInLines(lines, copiedSecrets(record)),
    ...deletedTests(lines).filter(({ path }) => !gone.has(path)),
    ...findings,
  ];
}

function orEmpty(thrown: unknown): string {
  if (thrown instanceof GitError) return "";
  throw thrown;
}

/** Returns `undefined` if the diff is too large. */
async function changedLines(git: Git, repository: string, { base, commit }: Range): Promise<Line[] | undefined> {
  const options = ["--unified=0", "--inter-hunk-context=0", "-M", "--submodule=short"];
  const patch = await git
    .run(repository, [...GIT_DIFF, ...options, base, commit, "--"], { settings: ["core.quotePath=false"] })
    .catch(orEmpty);
  if (patch === "") return undefined;
  const lines: Line[] = [];
  let [path, line, isHeader] = ["", 0, true];
  for (const text of patch.split("\n")) {
    if (text.startsWith("diff --git ")) isHeader = true;
    else if (text.startsWith("@@ ")) [line, isHeader] = [Number(/\+(\d+)/.exec(text)?.[1]), false];
    else if (isHeader) path = /^(?:---|\+\+\+) "?[ab]\/(.*?)"?\t?$/.exec(text)?.[1] ?? path;
    else if (/^[+-]/.test(text)) {
      const isAdded = text.startsWith("+");
      lines.push({ path, line: isAdded ? line++ : line, text: text.slice(1).trimEnd(), isAdded });
    }
  }
  return lines;
}

function findInLines(lines: readonly Line[], secrets: ReadonlyMap<string, string>): ChangeFinding[] {
  const removed = new Set(lines.flatMap(({ isAdded, text }) => (isAdded ? [] : text.trim())));
  const marked = new Set<string>();
  return lines.flatMap(({ path, line, text, isAdded }): ChangeFinding | [] => {
    if (!isAdded) return [];
    if (CONFLICT_MARKER.test(text) && !marked.has(path)) {
      marked.add(path);
      return { kind: "conflict-marker", path, line };
    }
    if (/^\s*#\[ignore\b/.test(text) || (isTestFile(path) && SKIP.test(text)))
      return { kind: "skipped-test", path, line };
    // A secret that only moved is not new.
    if (removed.has(text.trim())) return [];
    const detail =
      [...secrets].find(([value]) => text.includes(value))?.[1] ??
      SECRETS.find(([, pattern]) => pattern.test(text))?.[0];
    return detail === undefined ? [] : { kind: "secret", path, line, detail };
  });
}

/** Lists the tests whose declaration was removed, and not added again anywhere. */
function deletedTests(lines: readonly Line[]): ChangeFinding[] {
  const tests = lines.flatMap((each, index) => {
    const { path, text } = each;
    const name = TEST_ATTRIBUTE.test(text)
      ? (lines.slice(index + 1, index + 4).flatMap((next) => /(?:fn|void|fun) (\w+)/.exec(next.text)?.[1] ?? [])[0] ??
        "a test")
      : isTestFile(path) && TEST_DECLARATIONS.flatMap((pattern) => pattern.exec(text)?.[1] ?? [])[0];
    return name ? [{ ...each, name }] : [];
  });
  const added = new Set(tests.flatMap(({ isAdded, name }) => (isAdded ? name : [])));
  return tests.flatMap(({ path, name }) => (added.has(name) ? [] : { kind: "deleted-test", path, detail: name }));
}

/** Maps the secret values in the files that the worktree got from the checkout, such as `.env`, to a description. */
function copiedSecrets({ repository, copied = [] }: WorktreeRecord): Map<string, string> {
  const entries = copied.slice(0, 200).flatMap((file) => {
    const stats = statSync(join(repository, file), { throwIfNoEntry: false });
    if (stats?.isFile() !== true || stats.size > MAX_COPIED_BYTES) return [];
    const pairs = (tryReadFile(join(repository, file)) ?? "").matchAll(
      /(?:key|secret|token|pass)\w{0,40}["']? ?[:=] ?["']?([^\s"',]{8,})/gi,
    );
    return [...pairs].map(([, value = ""]) => [value, `a value from ${file}`] as const);
  });
  return new Map(entries.slice(0, 200));
}
