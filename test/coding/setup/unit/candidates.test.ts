/** The commands that `cotal do` finds in a project's files, and how it writes a choice to `cotal.yaml`. */
import { mkdtempSync, rmSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { findCandidates } from "../../../../coding/cli/setup/candidates.ts";
import { includeFiles } from "../../../../coding/cli/setup/include-file.ts";
import { addCommands } from "../../../../coding/cli/setup/team-file.ts";
import { readTeamCommands } from "../../../../shared/agents/files/team-file.ts";
import { type Files, createRepository, git, writeFiles } from "../../../support/changes/repository.ts";

function directoryWith(files: Files): string {
  const directory = mkdtempSync(join(tmpdir(), "cotal-candidates-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFiles(directory, files);
  return directory;
}

function candidatesOf(files: Files, from = ".", shell = {}) {
  const project = directoryWith({ ".git/HEAD": "", ...files });
  return findCandidates(project, join(project, from), shell);
}

const CMAKE = { "CMakeLists.txt": "project(a C)\nenable_testing()\n" };
const workflow = (...steps: object[]) => ({
  ".github/workflows/ci.yml": JSON.stringify({ jobs: { test: { steps } } }),
});
const manifest = (script: string): Files => ({ "package.json": JSON.stringify({ scripts: { test: script } }) });

const locks = { ...manifest("jest"), "yarn.lock": "", "package-lock.json": "" };
const declared = { "package.json": JSON.stringify({ packageManager: "pnpm@10.0.0", scripts: { test: "jest" } }) };
const DJANGO = { "manage.py": "from django.core.management import execute_from_command_line" };
const venv = { ".venv/pyvenv.cfg": "", ".venv/bin/python": "" };

test.each<[Files, string[], string | undefined]>([
  [manifest("vitest"), [], "npm test"],
  [{ ...manifest("vitest"), "pnpm-lock.yaml": "" }, ["pnpm"], "pnpm test"],
  [locks, ["npm"], "npm test"],
  [locks, ["npm", "yarn"], "yarn test"],
  [{ ...locks, "node_modules/.package-lock.json": "" }, ["npm", "yarn"], "npm test"],
  [declared, ["npm", "corepack"], "corepack pnpm test"],
  [manifest('echo "Error: no test specified" && exit 1'), [], undefined],
  [{ "package.json": "{", Makefile: "all:\ntest: all\n" }, [], "make test"],
  [{ Makefile: "test := 1\n", "go.mod": "" }, [], "go test ./..."],
  [{ "pyproject.toml": "[project]" }, [], undefined],
  [{ "setup.cfg": "[tool:pytest]" }, ["pytest"], "pytest"],
  [{ "tox.ini": "commands = pytest" }, ["python3"], "python3 -m pytest"],
  [{ "pytest.ini": "", "uv.lock": '[[package]]\nname = "pytest"' }, ["uv", "pytest"], "uv run pytest"],
  [{ "pytest.ini": "", ...venv }, ["pytest"], ".venv/bin/python -m pytest"],
  [{ "tests/test_a.py": "def test_a(): pass" }, ["python3"], "python3 -m pytest"],
  [{ "tests/test_a.py": "import unittest" }, ["python3"], "python3 -m unittest discover -s tests"],
  [
    { "test/test_a.py": "import unittest", "test/__init__.py": "", ...venv },
    ["pytest"],
    ".venv/bin/python -m unittest",
  ],
  [{ "pytest.ini": "", "poetry.lock": "" }, ["poetry", "pytest"], "poetry run python -m pytest"],
  [{ "Cargo.toml": '[package]\nname = "a" # [workspace]' }, [], "cargo test"],
  [{ "Cargo.toml": '[package]\nname = "a"\n[workspace]\nmembers = ["b"]' }, [], "cargo test --workspace"],
  [{ ...DJANGO, "shop/tests.py": "", ...venv }, [], ".venv/bin/python manage.py test"],
  [{ ...DJANGO, "tests/test_a.py": "from django.test import TestCase" }, ["pytest"], "python manage.py test"],
  [{ ...DJANGO, "pytest.ini": "" }, ["pytest"], "pytest"],
  [{ "manage.py": "from flask import Flask" }, [], undefined],
  [{ "pom.xml": "", mvnw: "" }, [], "./mvnw test"],
  [{ ...manifest("jest"), Gemfile: "", "spec/models/a_spec.rb": "" }, [], "bundle exec rspec"],
  [{ Gemfile: "", Rakefile: "Rake::TestTask.new", "test/test_a.rb": "" }, [], "bundle exec rake test"],
  [{ ...manifest("jest"), Gemfile: "gem 'jekyll'", "test/a.js": "" }, [], "npm test"],
  [{ ...manifest("jest"), "composer.json": "{}", "phpunit.xml.dist": "" }, [], "vendor/bin/phpunit"],
  [{ "composer.json": '{"scripts":{"test":"pest"}}' }, [], "composer test"],
  [{ "meson.build": "project('a', 'c')" }, [], expect.stringContaining("meson test")],
  [{ ...CMAKE, Makefile: "test:\n\t./demo\n" }, [], expect.stringContaining("ctest")],
  [{ justfile: "test *args:\n  ./check\n" }, [], "just test"],
])("the test command of %j with %j installed is %s", (files, programs, command) => {
  const PATH = directoryWith(Object.fromEntries(programs.map((name) => [name, "#!/bin/sh\n"])));
  expect(candidatesOf(files, ".", { PATH }).usualCheck).toEqual(command);
});

test.each([
  ["web/src", { "web/package.json": manifest("jest")["package.json"], "go.mod": "" }, "cd web && npm test"],
  ["my api", { "my api/go.mod": "", ...manifest("jest") }, "cd 'my api' && go test ./..."],
  ["core/src", { "pom.xml": "", mvnw: "", "core/pom.xml": "" }, "./mvnw -pl core -am test"],
  ["app", { gradlew: "", "app/build.gradle": "" }, "./gradlew -p app test"],
  ["tests", { "tests/test_a.py": "", "pytest.ini": "" }, "python -m pytest"],
  ["src", { "src/CMakeLists.txt": "add_library(a a.c)", ...CMAKE }, expect.stringMatching(/^cmake -S/)],
])("from the folder %s, the tests are those of its package", (from, files, command) => {
  expect(candidatesOf(files, from).usualCheck).toEqual(command);
});

test.each<[string, Files, boolean]>([
  ["a manifest and CI's variant of it", { ...manifest("jest"), ...workflow({ run: "npm run test:unit" }) }, false],
  ["a Makefile that calls the manifest's runner", { "go.mod": "", Makefile: "test:\n\t@$(GO) test ./...\n" }, false],
  ["CI that calls it", { "go.mod": "", Makefile: "test:\n\tgo test .\n", ...workflow({ run: "make test" }) }, false],
  ["CMake and a Makefile that runs a demo", { ...CMAKE, Makefile: "test:\n\t./demo\n" }, true],
  ["two languages", { ...manifest("jest"), "Cargo.toml": "" }, true],
  ["instructions that name another runner", { ...manifest("jest"), "AGENTS.md": "- Run `uv run pytest -q`." }, true],
])("candidates from %s disagree: %#", (_title, files, disagree) => {
  expect(candidatesOf(files).disagree).toBe(disagree);
});

test("commands come from instructions and CI, but do not run without a question", () => {
  const candidates = candidatesOf({
    "AGENTS.md":
      "\uFEFFTest with:\r\n\r\n```console\r\n$ cd api\r\n$ CI=1 pytest -x # quick\r\n```\r\nOr `pytest <file>`.",
    ".gitlab-ci.yml": "test:\n  script:\n    - pip install -e .\n    - tox -e $PY\n    - ./scripts/test.sh\n",
    ".github/workflows/broken.yml": "a: [",
    ...workflow({ run: "npm ci\nnpm run lint\nnpm test -- \\\n  --ci", "working-directory": "./web" }),
  });
  expect(candidates).toMatchObject({
    usualCheck: undefined,
    checks: [
      { command: "cd api && CI=1 pytest -x", source: "AGENTS.md" },
      { command: "cd web && npm test -- --ci", source: ".github/workflows/ci.yml" },
      { command: "./scripts/test.sh", source: ".gitlab-ci.yml" },
    ],
    setups: [{ command: "cd web && npm ci" }, { command: "pip install -e ." }],
  });
});

test.each([
  "",
  "# Our team\n",
  "\uFEFF# Our team\r\nagents: {}\r\ncommands:\r\n",
  "# Our team\ncommands:\n    lint: [make, lint] # quick\n",
  '{"commands": {"lint": ["make"]}}',
])("commands are added to the cotal.yaml %j, which keeps its comments and other commands", (text) => {
  const file = join(directoryWith({ "cotal.yaml": text }), "cotal.yaml");
  const script = `cd web && npm test -- -t "a: b, #c" 'd'`;
  addCommands(file, { test: script });
  const commands = readTeamCommands(file);
  expect(commands.get("test")).toMatchObject({ command: ["sh", "-c", script], repeatable: true });
  expect(commands.has("lint")).toBe(text.includes("lint"));
  expect(readFileSync(file, "utf8").includes("# Our team")).toBe(text.includes("# Our team"));
});

test("packages in subfolders are offered, unless they are samples, ignored or tested from the root", () => {
  const tested = manifest("jest")["package.json"];
  const project = directoryWith({});
  createRepository(project, {
    "package.json": JSON.stringify({ workspaces: ["packages/*"], scripts: { test: "npm test -ws" } }),
    "backend/manage.py": DJANGO["manage.py"],
    ...Object.fromEntries(["apps/web", "packages/a", "examples/b"].map((path) => [`${path}/package.json`, tested])),
  });
  writeFiles(project, { ".gitignore": "tmp\n", "tmp/package.json": tested });
  expect(findCandidates(project, project, {})).toMatchObject({
    usualCheck: "npm test",
    disagree: true,
    checks: [
      { command: "npm test" },
      { command: "cd backend && python manage.py test", source: "backend/manage.py" },
      { command: "cd apps/web && npm test" },
    ],
  });
});

test("suites are written to cotal.yaml, which refuses them beside a command", () => {
  const file = join(directoryWith({}), "cotal.yaml");
  addCommands(file, { test: ["pytest", "cd web && npm test"] });
  expect(readTeamCommands(file).get("test")).toMatchObject({
    suites: ["pytest", "cd web && npm test"],
    command: ["sh", "-c", "( pytest ) && ( cd web && npm test )"],
  });
  const read = (entry: string) => () =>
    readTeamCommands(join(directoryWith({ "cotal.yaml": `commands:\n  test: ${entry}` }), "cotal.yaml"));
  expect(read("{ command: [make], suites: [pytest] }")).toThrow("either command or suites");
  expect(read("{ suites: [[npm, test]] }")).toThrow("a list of 1 to 20 shell commands");
});

test("a file that is added to .worktreeinclude matches only itself, and the earlier lines stay", () => {
  const project = directoryWith({});
  createRepository(project);
  writeFiles(project, { ".worktreeinclude": "\uFEFFold\r\nlast", last: "", "#[a] ": "", "#a": "", "b/#[a] ": "" });
  includeFiles(project, ["#[a] "]);
  const included = git(project, "ls-files", "-z", "--others", "--ignored", "--exclude-from=.worktreeinclude");
  expect(included.split("\0")).toEqual(["#[a] ", "last", ""]);
});
