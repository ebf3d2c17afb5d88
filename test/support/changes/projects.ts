/** Small projects that are built with the real tools, as a user has them. The tests of each fail until it is fixed. */
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { execa } from "execa";
import { type Files, createRepository, git } from "./repository.ts";

export type Project = {
  /** The programs that must be on `PATH`. */
  readonly tools: readonly string[];
  /** The committed files, which have a bug. */
  readonly files: Files;
  /** The shell script with which the user installed the project. The files that Git does not ignore are committed. */
  readonly install: string;
  /** The test command that `cotal do` chooses. */
  readonly check: string;
  readonly fix: Files;
  /** Makes the tests fail, even if the checkout has the fix. */
  readonly breaking: Files;
};

const json = (value: object): string => `${JSON.stringify(value, null, 2)}\n`;
const NPM_INSTALL = "npm install --prefer-offline --no-audit --no-fund";

/** `source` returns the file that defines `add`, which should have the operator `+`. */
const withBug = (files: Files, path: string, source: (operator: string) => string) => ({
  files: { ...files, [path]: source("-") },
  fix: { [path]: source("+") },
  breaking: { [path]: source("*") },
});

const addInJs = (operator: string): string => `exports.add = (a, b) => a ${operator} b;\n`;
const testInJs = (from: string): string =>
  `require("node:assert").equal(require("ms")(require("${from}").add(2000, 3000)), "5s");\n`;
const app = { name: "app", version: "1.0.0", scripts: { test: "node test.js" }, dependencies: { ms: "2.1.3" } };
const single = { ".gitignore": "node_modules/\n", "package.json": json(app), "test.js": testInJs("./add.js") };

const workspace = (root: object, version: string): Files => ({
  ".gitignore": "node_modules/\ndist/\n",
  "package.json": json({ name: "root", private: true, scripts: { test: "node packages/app/test.js" }, ...root }),
  "packages/app/package.json": json({ ...app, dependencies: { ...app.dependencies, "@sample/math": version } }),
  "packages/app/test.js": testInJs("@sample/math"),
  "packages/math/package.json": json({
    name: "@sample/math",
    version: "1.0.0",
    main: "dist/add.js",
    scripts: { build: "mkdir -p dist && cp add.js dist/" },
  }),
});

export const PROJECTS = {
  npm: { tools: ["npm"], ...withBug(single, "add.js", addInJs), install: NPM_INSTALL, check: "npm test" },
  "npm workspaces": {
    tools: ["npm"],
    ...withBug(workspace({ workspaces: ["packages/*"] }, "1.0.0"), "packages/math/add.js", addInJs),
    install: `${NPM_INSTALL} && npm run build --workspace @sample/math`,
    check: "npm test",
  },
  pnpm: {
    tools: ["pnpm"],
    ...withBug(
      { ...workspace({}, "workspace:*"), "pnpm-workspace.yaml": "packages:\n  - packages/*\n" },
      "packages/math/add.js",
      addInJs,
    ),
    install: "pnpm install --prefer-offline && pnpm --recursive run build",
    check: "pnpm test",
  },
  "editable Python": {
    tools: ["/usr/bin/python3"],
    ...withBug(
      {
        ".gitignore": ".venv/\n*.egg-info/\n__pycache__/\nbuild/\n",
        "pyproject.toml": '[project]\nname = "sample"\nversion = "1.0"\n\n[tool.pytest.ini_options]\n',
        "tests/test_add.py": "from sample import add\n\n\ndef test_add():\n    assert add(2, 3) == 5\n",
      },
      "src/sample/__init__.py",
      (operator) => `def add(a, b):\n    return a ${operator} b\n`,
    ),
    // pip, setuptools, wheel and pytest are the system's, so that PyPI is not needed.
    install: `/usr/bin/python3 -m venv --system-site-packages --without-pip .venv
      .venv/bin/python -m pip install --quiet --no-index --no-build-isolation --editable .`,
    check: ".venv/bin/python -m pytest",
  },
  Go: {
    tools: ["go"],
    ...withBug(
      {
        "go.mod": "module example.com/sample\n\ngo 1.19\n",
        "add_test.go":
          'package sample\n\nimport "testing"\n\nfunc TestAdd(t *testing.T) {\n\tif Add(2, 3) != 5 {\n\t\tt.Fail()\n\t}\n}\n',
      },
      "add.go",
      (operator) => `package sample\n\nfunc Add(a, b int) int { return a ${operator} b }\n`,
    ),
    install: "go build ./...",
    check: "go test ./...",
  },
  Cargo: {
    tools: ["cargo"],
    ...withBug(
      {
        ".gitignore": "/target\n",
        "Cargo.toml": '[package]\nname = "sample"\nversion = "1.0.0"\nedition = "2021"\n',
        "tests/add.rs": "#[test]\nfn adds() {\n    assert_eq!(sample::add(2, 3), 5);\n}\n",
      },
      "src/lib.rs",
      (operator) => `pub fn add(a: i32, b: i32) -> i32 {\n    a ${operator} b\n}\n`,
    ),
    install: "cargo build --quiet --offline",
    check: "cargo test",
  },
  /** A commit needs a message such as "fix: add the numbers", and JavaScript files without syntax errors. */
  Husky: {
    tools: ["npm"],
    ...withBug(
      {
        ...single,
        "package.json": json({
          ...app,
          scripts: { ...app.scripts, prepare: "husky" },
          devDependencies: { "@commitlint/cli": "19.8.1", husky: "9.1.7", "lint-staged": "15.5.2" },
          commitlint: { rules: { "type-empty": [2, "never"], "type-enum": [2, "always", ["chore", "feat", "fix"]] } },
          "lint-staged": { "*.js": "node --check" },
        }),
        ".husky/pre-commit": "lint-staged\n",
        ".husky/commit-msg": 'commitlint --edit "$1"\n',
      },
      "add.js",
      addInJs,
    ),
    install: NPM_INSTALL,
    check: "npm test",
  },
} as const satisfies Record<string, Project>;

/** Lists the project's tools that are not installed. */
export const missingTools = ({ tools }: Pick<Project, "tools">, path = process.env["PATH"] ?? ""): string[] =>
  tools.filter((tool) => !["/", ...path.split(delimiter)].some((directory) => existsSync(join(directory, tool))));

/** Installs tools such as `pnpm` from the npm registry into `directory`, and returns the entry for `PATH`. */
export async function installNpmTools(directory: string, ...packages: string[]): Promise<string> {
  await execa("npm", ["install", "--prefer-offline", "--no-audit", "--no-fund", "--prefix", directory, ...packages]);
  return join(directory, "node_modules/.bin");
}

/** Creates the project's repository with a clean checkout of `main`. `env` is added to this process's variables. */
export async function buildProject(directory: string, project: Project, env: NodeJS.ProcessEnv = {}): Promise<void> {
  createRepository(directory, project.files);
  await execa("sh", ["-ec", project.install], { cwd: directory, env });
  git(directory, "add", "--all");
  git(directory, "-c", "core.hooksPath=/dev/null", "commit", "--amend", "-m", "chore: start the project");
}
