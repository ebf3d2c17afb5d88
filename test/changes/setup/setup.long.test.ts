/**
 * The inferred setup with every tool. It needs the npm registry, Debian's Python packages, and `go`, `cargo` and `uv`
 * on `PATH`. A test whose tool is missing fails and names it. A sandbox hides tools that are installed in `/tmp`.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { PROJECTS, installNpmTools, missingTools } from "../../support/changes/projects.ts";
import type { Files } from "../../support/changes/repository.ts";
import { type Sample, expectOwnCodeTested } from "../support/setup.ts";

const { npm, pnpm, Go, Cargo, Husky, "npm workspaces": workspaces, "editable Python": python } = PROJECTS;
const tools = mkdtempSync(join(tmpdir(), "cotal-tools-"));
afterAll(() => rmSync(tools, { recursive: true }));

function withManifest<T extends Sample>(sample: T, fields: object, files: Files = {}): T {
  const manifest = JSON.stringify({ ...JSON.parse(String(sample.files["package.json"])), ...fields });
  return { ...sample, files: { ...sample.files, "package.json": manifest, ...files } };
}

const withoutModules = (sample: Sample, steps: RegExp): Sample => ({
  ...sample,
  install: `${sample.install}; rm -rf node_modules packages/*/node_modules`,
  steps,
});
const COPIED = /^Copied node_modules from your checkout$/;
const yarn = { ...workspaces, tools: ["yarn"], install: "yarn install", check: "yarn test", steps: COPIED };
const berry = (linker: string): Sample => ({
  ...withManifest(
    { ...yarn, files: npm.files, fix: npm.fix, breaking: npm.breaking },
    {},
    {
      ".gitignore": "node_modules\n.yarn\n.pnp.*\n",
      ".yarnrc.yml": `nodeLinker: ${linker}\nenableImmutableInstalls: false\n`,
    },
  ),
  steps: /^Ran yarn install$/,
});
const localPackage = {
  ...withManifest(
    npm,
    { dependencies: { ms: "2.1.3", math: "file:./math" } },
    {
      "test.js": String(npm.files["test.js"]).replace("./add.js", "math"),
      "math/package.json": '{ "name": "math", "version": "1.0.0" }',
      "math/index.js": npm.files["add.js"] ?? "",
    },
  ),
  fix: { "math/index.js": npm.fix["add.js"] ?? "" },
  breaking: { "math/index.js": npm.breaking["add.js"] ?? "" },
};
const testedBy = (runner: string, version: string, command: string): Sample =>
  withManifest(
    npm,
    { scripts: { test: command }, devDependencies: { [runner]: version } },
    {
      "test.js": "",
      "add.test.js": 'test("add", () => expect(require("./add.js").add(2, 3)).toBe(5));',
    },
  );

/** The package from the npm registry that provides the tool, and the project. */
const NODE: Record<string, readonly [string | undefined, Sample]> = {
  "npm without a lockfile": [undefined, { ...npm, install: "true", steps: /^Ran npm install$/ }],
  Husky: [undefined, Husky],
  Vitest: [undefined, testedBy("vitest", "3.2.4", "vitest run --globals")],
  Jest: [undefined, testedBy("jest", "29.7.0", "jest --passWithNoTests add.test.js")],
  pnpm: ["pnpm", { ...pnpm, steps: COPIED }],
  "pnpm 9": ["pnpm@9", { ...pnpm, steps: COPIED }],
  "pnpm without node_modules": ["pnpm", withoutModules(pnpm, /^Ran pnpm install$/)],
  "pnpm with a file: dependency": ["pnpm", { ...localPackage, install: "pnpm install", check: "pnpm test" }],
  "Yarn 1": ["yarn@1", yarn],
  "Yarn 1 without node_modules": ["yarn@1", withoutModules(yarn, /^Ran yarn install$/)],
  "Yarn 1 with a file: dependency": ["yarn@1", { ...localPackage, install: "yarn install", check: "yarn test" }],
  "Yarn 4 with Plug'n'Play": ["@yarnpkg/cli-dist@4", berry("pnp")],
  "Yarn 4 with node_modules": ["@yarnpkg/cli-dist@4", berry("node-modules")],
};

test.each(Object.entries(NODE))("%s tests the worktree's code", async (_, [tool, sample]) => {
  const PATH = tool && (await installNpmTools(join(tools, tool.replaceAll(/\W/g, "-")), tool));
  await expectOwnCodeTested({ ...sample, shell: PATH ? { PATH } : {} });
});

const flat = (files: Files): Files =>
  Object.fromEntries(Object.entries(files).map(([path, text]) => [path.replace("src/", ""), text]));
const home = { HOME: "ROOT/home" };
const PIP = "-m pip install --quiet --no-index --no-build-isolation";

const OTHERS: Record<string, Sample> = {
  "an active .venv": {
    ...python,
    check: "python3 -m pytest",
    shell: { VIRTUAL_ENV: "ROOT/repository/.venv", PATH: "ROOT/repository/.venv/bin" },
  },
  "a .venv with an installed copy of the project": { ...python, install: python.install.replace("--editable", "") },
  "a .venv that is a link": {
    ...python,
    install: `${python.install.replaceAll(".venv", "../home/env")}; ln -s ../home/env .venv; echo .venv >> .gitignore`,
    shell: home,
  },
  "pip install --user with an editable finder": {
    ...python,
    files: flat(python.files),
    fix: flat(python.fix),
    breaking: flat(python.breaking),
    install: `/usr/bin/python3 ${PIP} --user --break-system-packages --editable .`,
    check: "pytest",
    shell: { ...home, PATH: "/usr/bin" },
  },
  "a Python project that is not installed": {
    ...python,
    install: "true",
    check: "pytest",
    shell: { PATH: "/usr/bin" },
  },
  ...Object.fromEntries(
    Object.entries({ uv: "uv sync", "uv without a .venv": "uv lock" }).map(([name, install]) => [
      name,
      {
        ...python,
        tools: ["uv"],
        files: {
          ...python.files,
          "pyproject.toml":
            '[project]\nname = "sample"\nversion = "1.0"\n\n[build-system]\nrequires = ["uv_build"]\nbuild-backend = "uv_build"\n',
          "tests/test_add.py":
            "import unittest, sample\nclass Add(unittest.TestCase):\n  def test(self): self.assertEqual(sample.add(2, 3), 5)\n",
        },
        install,
        check: "uv run python -m unittest discover -s tests",
        shell: { UV_PYTHON: "/usr/bin/python3" },
        steps: /Ran uv sync/,
      },
    ]),
  ),
  "a Python project beside another with the same module": {
    ...python,
    files: {
      ...python.files,
      "other/setup.py": "",
      "other/sample/__init__.py": python.fix["src/sample/__init__.py"] ?? "",
    },
  },
  Go,
  "Go with a module that only the user's cache has": {
    ...Go,
    tools: ["go", "/usr/bin/python3"],
    files: { ...Go.files, "use.go": 'package sample\n\nimport _ "example.com/dep"\n' },
    install: `mkdir -p ../proxy/example.com/dep/@v ../zip/example.com/dep@v1.0.0
      proxy=$PWD/../proxy
      (cd ../zip; echo "package dep" > example.com/dep@v1.0.0/dep.go
        /usr/bin/python3 -c "import sys, zipfile; zipfile.ZipFile(sys.argv[1], 'w').write(sys.argv[2])" "$proxy/example.com/dep/@v/v1.0.0.zip" example.com/dep@v1.0.0/dep.go)
      echo "module example.com/dep" > "$proxy/example.com/dep/@v/v1.0.0.mod"
      echo '{"Version": "v1.0.0"}' > "$proxy/example.com/dep/@v/v1.0.0.info"
      GOFLAGS=-modcacherw GOSUMDB=off GOPROXY=file://$(cd "$proxy"; pwd) go get example.com/dep@v1.0.0; rm -r "$proxy"`,
    shell: { ...home, GOMODCACHE: "ROOT/home/modules" },
    steps: /^Fetched/,
  },
  Cargo,
  "Cargo with a shared target directory and an ignored lockfile": {
    ...Cargo,
    files: { ...Cargo.files, ".gitignore": "/target\nCargo.lock\n" },
    shell: { CARGO_TARGET_DIR: "ROOT/target" },
    steps: /^Copied Cargo.lock/,
  },
};

test.each(Object.entries(OTHERS))("%s tests the worktree's code", async (_, sample) => {
  expect(missingTools(sample), "these tools must be installed").toEqual([]);
  await expectOwnCodeTested(sample);
});
