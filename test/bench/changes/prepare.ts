/** `prepare`: a second task's worktree in a project with 300 MB of dependencies, against `npm ci` with a warm cache. */
import { mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { openTestWorkspace } from "../../coding/support/workspace.ts";
import { createRepository, git } from "../../support/changes/repository.ts";
import { type Report, benchLine } from "../support/line.ts";
import { inTurn, timed } from "../support/rounds.ts";

const ROUNDS = 3;
/** Popular packages without install scripts, with a usual mix of large and small files. */
const DEPENDENCIES = {
  "@mui/material": "5.16.7",
  "aws-sdk": "2.1691.0",
  "date-fns": "3.6.0",
  eslint: "8.57.1",
  jest: "29.7.0",
  lodash: "4.17.21",
  "monaco-editor": "0.52.0",
  typescript: "5.6.3",
};
const OPTIONS = ["--prefer-offline", "--no-audit", "--no-fund"];

export async function prepare(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const root = realpathSync(mkdtempSync(join(tmpdir(), "cotal-bench-")));
  cleanup.defer(() => rmSync(root, { recursive: true, force: true }));
  const repository = join(root, "repository");
  const manifest = JSON.stringify({ name: "app", dependencies: DEPENDENCIES });
  createRepository(repository, { ".gitignore": "node_modules\n", "package.json": manifest });
  await execa("npm", ["install", "--package-lock-only", ...OPTIONS], { cwd: repository });
  git(repository, "add", "--all");
  git(repository, "commit", "-m", "Add the lockfile");
  const clean = join(root, "clean");
  git(root, "clone", repository, clean);
  const workspace = openTestWorkspace(root);
  cleanup.defer(workspace.close);

  // The checkout has no node_modules, so the discarded first round installs them.
  let tasks = 0;
  const createWorktree = async (): Promise<number> => {
    const name = `task-${(tasks += 1)}`;
    const time = await timed(() => workspace.create(name));
    rmSync(join(workspace.folder, name, "node_modules"), { recursive: true });
    return time;
  };
  const install = (): Promise<number> => {
    rmSync(join(clean, "node_modules"), { recursive: true, force: true });
    return timed(() => execa("npm", ["ci", ...OPTIONS], { cwd: clean }));
  };
  const { ours, bare } = await inTurn(ROUNDS, createWorktree, install);
  const { stdout } = await execa("du", ["-sm", join(clean, "node_modules")]);
  const note = `bare: npm ci of ${Number.parseInt(stdout, 10)} MB with a warm cache`;
  const metric = { metric: "second task ready", unit: "ms", aim: "at most 0.5×", note };
  report(benchLine("prepare", metric, ours, bare), metric);
}
