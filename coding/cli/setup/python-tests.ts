/** Infers the test command of a Python package. It chooses the same tools as the setup of a worktree. */
import { existsSync } from "node:fs";
import { join, relative } from "node:path";
import { findProgram, readText } from "../../setup/files.ts";
import { lockedPackages, readPyproject } from "../../setup/python-manifests.ts";
import { TEST_FILE, activeEnvironment, usesUv, virtualEnvironmentIn } from "../../setup/python-project.ts";
import { tryListFolder } from "../../../shared/core/files.ts";
import { keysAndStrings } from "../../../shared/core/toml.ts";
import { shellQuote } from "../../../shared/core/shell-quote.ts";
import type { Package } from "./package.ts";

const PYTEST_SETTINGS = ["setup.cfg", "tox.ini", "requirements.txt", "requirements-dev.txt"];
/** Matches `pytest>=8` and `[tool:pytest]`. */
const NAMES_PYTEST = /\bpytest\b/;

/** The tools that keep a project's environment outside it, with the file that shows that a project uses one. */
const ENVIRONMENT_TOOLS = [
  { program: "poetry", file: "poetry.lock" },
  { program: "pipenv", file: "Pipfile" },
];

function environmentTool(around: Package["around"], shell: Package["shell"]): string | undefined {
  const isUsed = (file: string): boolean => around.some((directory) => existsSync(join(directory, file)));
  return ENVIRONMENT_TOOLS.find(({ program, file }) => isUsed(file) && findProgram(shell, program))?.program;
}

type Interpreter = {
  /** The command line that starts it. */
  readonly python: string;
  /** Whether it is not the one on `PATH`, so that a plain `pytest` would be another environment's. */
  readonly needsPrefix: boolean;
  readonly environment: string | undefined;
  /** The directory of the project's `uv.lock`, if it uses uv. */
  readonly uv: string | undefined;
};

function interpreterOf({ directory, around, shell }: Package): Interpreter {
  const uv = around.find((each) => usesUv(each, shell));
  const runner = uv === undefined ? environmentTool(around, shell) : "uv";
  const active = activeEnvironment(shell);
  const [inactive] = around.flatMap((each) => {
    const name = virtualEnvironmentIn(each);
    return name === undefined || active !== undefined ? [] : join(each, name);
  });
  let python = findProgram(shell, "python3") === undefined ? "python" : "python3";
  if (inactive !== undefined) python = shellQuote(relative(directory, join(inactive, "bin/python")));
  if (runner !== undefined) python = `${runner} run python`;
  return { python, needsPrefix: (inactive ?? runner) !== undefined, environment: active ?? inactive, uv };
}

const isDjangoProject = (directory: string): boolean => /django/i.test(readText(directory, "manage.py"));

export function djangoTests(found: Package): string | undefined {
  return isDjangoProject(found.directory) ? `${interpreterOf(found).python} manage.py test` : undefined;
}

export function pythonTests(found: Package): string | undefined {
  const { directory, shell } = found;
  const tests = ["tests", "test", "."]
    .map((folder) => ({ folder, files: tryListFolder(join(directory, folder)).filter((name) => TEST_FILE.test(name)) }))
    .find(({ files }) => files.length > 0);
  const wantsPytest =
    ["pytest.ini", "conftest.py", "tests/conftest.py"].some((name) => existsSync(join(directory, name))) ||
    keysAndStrings(readPyproject(directory, ".")).some((text) => NAMES_PYTEST.test(text)) ||
    PYTEST_SETTINGS.some((name) => NAMES_PYTEST.test(readText(directory, name)));
  if (!wantsPytest && tests === undefined) return undefined;
  const texts = tests?.files.map((name) => readText(directory, join(tests.folder, name))) ?? [];
  // Without a plugin for pytest, only `manage.py` gives such tests their settings and database.
  if (!wantsPytest && isDjangoProject(directory) && texts.some((text) => /\bdjango\b/.test(text))) return undefined;

  const { python, needsPrefix, environment, uv } = interpreterOf(found);
  const isLocked = uv !== undefined && lockedPackages(uv, "uv.lock").some(({ name }) => name === "pytest");
  const hasPytest =
    environment === undefined
      ? findProgram(shell, "pytest") !== undefined
      : existsSync(join(environment, "bin/pytest"));

  const isUnittest = texts.every((text) => /\bunittest\b/.test(text));
  if (tests !== undefined && isUnittest && !wantsPytest && !(uv === undefined ? hasPytest : isLocked)) {
    const isFound = tests.folder === "." || existsSync(join(directory, tests.folder, "__init__.py"));
    return `${python} -m unittest${isFound ? "" : ` discover -s ${tests.folder}`}`;
  }
  if (uv !== undefined) return "uv run pytest";
  return hasPytest && !needsPrefix ? "pytest" : `${python} -m pytest`;
}
