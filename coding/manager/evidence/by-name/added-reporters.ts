/**
 * Gets reports from pytest, Jest, Vitest, Mocha, `node --test` and `go test`, wherever the command starts them.
 *
 * Invariants
 * 1. A runner that has reported its failed tests exits with 0. So the command's later steps run, and its exit code shows
 *    whether anything else fails.
 * 2. A runner does not stop at its first failure.
 * 3. A runner that a test starts is left alone.
 * 4. A runner creates its report before its first test, so one that is killed leaves an unfinished report.
 */
import { delimiter, join } from "node:path";
import type { ExecResult } from "../../../contract/workspace.ts";
import { findProgram } from "../../../setup/files.ts";
import type { Variables } from "../../../setup/site.ts";
import { scratchOf } from "../../../../shared/agents/programs/worktree-folder.ts";
import { isWithin } from "../../../../shared/core/paths.ts";
import { readScript, shellScript } from "../../../../shared/core/scripts.ts";
import { type Place, contentOf, emptyFolder, folderOf, listReports, writeFile } from "./files.ts";
import { readReports } from "./read.ts";
import type { ReportedSuite, RunSuite } from "./source.ts";

const SCRIPTS = "coding/manager/evidence/by-name/scripts";
const NODE_SCRIPTS = [
  "add-reporter.cjs",
  "tap-file.cjs",
  "jest-reporter.cjs",
  "vitest-reporter.cjs",
  "mocha-reporter.cjs",
  "node-reporter.cjs",
];
const PYTEST_PLUGIN = "cotal_test_report";

/** `environment` is what the suite would get otherwise. */
export async function runWithReporters(place: Place, environment: Variables, run: RunSuite): Promise<ReportedSuite> {
  const folder = folderOf(place);
  const reports = join(folder, "reports");
  await emptyFolder(place);
  await writeFile(place, join(reports, ".keep"), "");
  const [forNode, forPytest, goWrapper] = await Promise.all([
    addToNode(place, environment),
    addToPytest(place, environment),
    addToGo(place, environment),
  ]);
  const wrappers = [forNode["PATH"], goWrapper].filter(Boolean).join(delimiter);
  const variables = { ...forNode, ...forPytest, PATH: wrappers, COTAL_TEST_REPORTS: reports };
  let result: ExecResult;
  try {
    result = await run(variables);
  } finally {
    await setPathFile(place, "");
  }

  const paths = await listReports(place, [reports]);
  const sources = paths.map((path) => ({ label: "a test runner's report", content: contentOf(place, path) }));
  const reported = await readReports(sources, place.checkout.path);
  return { result: { ...result, stdout: `${result.stdout}${reported.output}` }, reported };
}

async function addToNode(place: Place, environment: Variables): Promise<Variables> {
  // Coverage tools and compilers leave out what is in `node_modules`.
  const modules = join(folderOf(place), "node_modules");
  const wrappers = join(folderOf(place), "node-wrapper");
  const option = `--require=${JSON.stringify(join(modules, "add-reporter.cjs"))}`;
  await Promise.all([
    ...NODE_SCRIPTS.map((name) => writeFile(place, join(modules, name), readScript(`${SCRIPTS}/${name}`))),
    writeFile(place, join(wrappers, "node"), readScript(`${SCRIPTS}/node-wrapper.sh`)),
    writeFile(place, join(wrappers, "option"), option),
  ]);
  return {
    NODE_OPTIONS: `${environment["NODE_OPTIONS"] ?? ""} ${option}`.trim(),
    ...(findProgram(environment, "node") !== undefined && { PATH: wrappers }),
  };
}

async function addToPytest(place: Place, environment: Variables): Promise<Variables> {
  const modules = join(folderOf(place), "python");
  await writeFile(place, join(modules, `${PYTEST_PLUGIN}.py`), readScript(`${SCRIPTS}/pytest-plugin.py`));
  await setPathFile(place, modules);
  return {
    PYTHONPATH: [environment["PYTHONPATH"], modules].filter(Boolean).join(delimiter),
    PYTEST_PLUGINS: [environment["PYTEST_PLUGINS"], PYTEST_PLUGIN].filter(Boolean).join(","),
  };
}

/** A test command often replaces `PYTHONPATH`, so the worktree's own virtual environment finds the plugin too. */
async function setPathFile({ git, checkout }: Place, directory: string): Promise<void> {
  const environment = checkout.variables?.["VIRTUAL_ENV"];
  if (environment === undefined) return;
  if (!isWithin(checkout.path, environment) && !isWithin(scratchOf(checkout.path), environment)) return;
  await git.program(checkout.path, shellScript(`${SCRIPTS}/add-path-file.sh`, environment, directory));
}

/** Returns the directory of the wrapper. */
async function addToGo(place: Place, environment: Variables): Promise<string | undefined> {
  if (findProgram(environment, "go") === undefined) return undefined;
  const wrappers = join(folderOf(place), "go-wrapper");
  await writeFile(place, join(wrappers, "go"), readScript(`${SCRIPTS}/go-wrapper.sh`));
  return wrappers;
}
