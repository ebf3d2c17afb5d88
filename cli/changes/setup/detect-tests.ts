/** Infers a project's test command. It chooses the same tools as the setup of a worktree. */
import { existsSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { findProgram, readText, upwards } from "../../../shared/changes/setup/files.ts";
import { choosePackageManager, readManifest, workspaceRoot } from "../../../shared/changes/setup/node-project.ts";
import { lockedPackages, readPyproject } from "../../../shared/changes/setup/python-manifests.ts";
import {
  TEST_FILE,
  activeEnvironment,
  usesUv,
  virtualEnvironmentIn,
} from "../../../shared/changes/setup/python-project.ts";
import { tryListFolder, tryReadFile } from "../../../shared/core/files.ts";
import { keysAndStrings } from "../../../shared/core/toml.ts";
import { shellQuote } from "../../core/own-command.ts";

/** `around` has the project's directory and those above it, up to the root of the repository. */
type Project = { readonly directory: string; readonly around: readonly string[]; readonly shell: NodeJS.ProcessEnv };
type Detector = (project: Project) => string | undefined;

const PYTEST_SETTINGS = ["setup.cfg", "tox.ini", "requirements.txt", "requirements-dev.txt"];
/** Matches `pytest>=8` and `[tool:pytest]`. */
const NAMES_PYTEST = /\bpytest\b/;

const byFile =
  (file: string, command: string, pattern = /^/): Detector =>
  ({ directory }) => {
    const text = tryReadFile(join(directory, file));
    return text !== undefined && pattern.test(text) ? command : undefined;
  };

function nodeTests({ directory, around, shell }: Project): string | undefined {
  const script = readManifest(directory, ".").scripts["test"];
  // `npm init` writes a script that always fails.
  if (!script || script.includes("no test specified")) return undefined;
  const repository = around.at(-1) ?? directory;
  const root = join(repository, workspaceRoot(repository, relative(repository, directory) || "."));
  const { tool, command } = choosePackageManager(root, root, shell);
  return [...command, tool === "bun" ? "run test" : "test"].join(" ");
}

function pythonTests({ directory, around, shell }: Project): string | undefined {
  const tests = ["tests", "test", "."]
    .map((folder) => ({ folder, files: tryListFolder(join(directory, folder)).filter((name) => TEST_FILE.test(name)) }))
    .find(({ files }) => files.length > 0);
  const wantsPytest =
    ["pytest.ini", "conftest.py", "tests/conftest.py"].some((name) => existsSync(join(directory, name))) ||
    keysAndStrings(readPyproject(directory, ".")).some((text) => NAMES_PYTEST.test(text)) ||
    PYTEST_SETTINGS.some((name) => NAMES_PYTEST.test(readText(directory, name)));
  if (!wantsPytest && tests === undefined) return undefined;

  const uv = around.find((each) => usesUv(each, shell));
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
  if (uv !== undefined) python = "uv run python";

  const isUnittest = tests?.files.every((name) => /\bunittest\b/.test(readText(directory, join(tests.folder, name))));
  if (tests !== undefined && isUnittest === true && !wantsPytest && !(uv === undefined ? hasPytest : isLocked)) {
    const isFound = tests.folder === "." || existsSync(join(directory, tests.folder, "__init__.py"));
    return `${python} -m unittest${isFound ? "" : ` discover -s ${tests.folder}`}`;
  }
  if (uv !== undefined) return "uv run pytest";
  return hasPytest && inactive === undefined ? "pytest" : `${python} -m pytest`;
}

/** The first match wins. */
const DETECTORS: readonly Detector[] = [
  nodeTests,
  byFile("Makefile", "make test", /^test\s*:(?!=)/m),
  byFile("Cargo.toml", "cargo test"),
  byFile("go.mod", "go test ./..."),
  pythonTests,
  byFile("pom.xml", "mvn test"),
  byFile("gradlew", "./gradlew test"),
];

export function detectTestCommand(project: string, shell = process.env): string | undefined {
  const directory = resolve(project);
  const above = upwards(directory);
  const around = above.slice(
    0,
    Math.max(
      above.findIndex((each) => existsSync(join(each, ".git"))),
      0,
    ) + 1,
  );
  return DETECTORS.map((detect) => detect({ directory, around, shell })).find((command) => command !== undefined);
}
