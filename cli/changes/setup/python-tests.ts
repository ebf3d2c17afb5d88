/** Infers the test command of a Python package. It chooses the same tools as the setup of a worktree. */
import { existsSync } from "node:fs";
import { join, relative } from "node:path";
import { findProgram, readText } from "../../../shared/changes/setup/files.ts";
import { lockedPackages, readPyproject } from "../../../shared/changes/setup/python-manifests.ts";
import {
  TEST_FILE,
  activeEnvironment,
  usesUv,
  virtualEnvironmentIn,
} from "../../../shared/changes/setup/python-project.ts";
import { tryListFolder } from "../../../shared/core/files.ts";
import { keysAndStrings } from "../../../shared/core/toml.ts";
import { shellQuote } from "../../core/own-command.ts";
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

export function pythonTests({ directory, around, shell }: Package): string | undefined {
  const tests = ["tests", "test", "."]
    .map((folder) => ({ folder, files: tryListFolder(join(directory, folder)).filter((name) => TEST_FILE.test(name)) }))
    .find(({ files }) => files.length > 0);
  const wantsPytest =
    ["pytest.ini", "conftest.py", "tests/conftest.py"].some((name) => existsSync(join(directory, name))) ||
    keysAndStrings(readPyproject(directory, ".")).some((text) => NAMES_PYTEST.test(text)) ||
    PYTEST_SETTINGS.some((name) => NAMES_PYTEST.test(readText(directory, name)));
  if (!wantsPytest && tests === undefined) return undefined;

  const uv = around.find((each) => usesUv(each, shell));
  const runner = uv === undefined ? environmentTool(around, shell) : "uv";
  const active = activeEnvironment(shell);
  const [inactive] = around.flatMap((each) => {
    const name = virtualEnvironmentIn(each);
    return name === undefined || active !== undefined ? [] : join(each, name);
  });
  const environment = active ?? inactive;
  const isLocked = uv !== undefined && lockedPackages(uv, "uv.lock").some(({ name }) => name === "pytest");
  const hasPytest =
    environment === undefined
      ? findProgram(shell, "pytest") !== undefined
      : existsSync(join(environment, "bin/pytest"));
  let python = findProgram(shell, "python3") === undefined ? "python" : "python3";
  if (inactive !== undefined) python = shellQuote(relative(directory, join(inactive, "bin/python")));
  if (runner !== undefined) python = `${runner} run python`;

  const isUnittest = tests?.files.every((name) => /\bunittest\b/.test(readText(directory, join(tests.folder, name))));
  if (tests !== undefined && isUnittest === true && !wantsPytest && !(uv === undefined ? hasPytest : isLocked)) {
    const isFound = tests.folder === "." || existsSync(join(directory, tests.folder, "__init__.py"));
    return `${python} -m unittest${isFound ? "" : ` discover -s ${tests.folder}`}`;
  }
  if (uv !== undefined) return "uv run pytest";
  return hasPytest && inactive === undefined && runner === undefined ? "pytest" : `${python} -m pytest`;
}
