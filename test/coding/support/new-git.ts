/** A Git that has hooks in its settings: `NEW_GIT_BIN`, the one that conda-forge installs with Gitea, or that on `PATH`. */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { onTestFinished, vi } from "vitest";
import { supportsConfiguredHooks } from "../../../coding/manager/processes/configured-hooks.ts";
import { gitProgram } from "../../../coding/manager/processes/git.ts";

const { NEW_GIT_BIN, GITEA_BIN, CI } = process.env;
const PROGRAM = [NEW_GIT_BIN, GITEA_BIN && join(dirname(GITEA_BIN), "git"), gitProgram()].find(
  (file) => file && existsSync(file) && supportsConfiguredHooks(execFileSync(file, ["version"], { encoding: "utf8" })),
);

/** In CI these tests always run, and fail without such a Git. */
export const TESTS_NEW_GIT = CI !== undefined || PROGRAM !== undefined;

/** Puts that Git first on `PATH` for this test. */
export function useNewGit(): void {
  if (!PROGRAM) throw new Error("Git 2.54 or later is not installed; set NEW_GIT_BIN");
  vi.stubEnv("PATH", `${dirname(PROGRAM)}${delimiter}${process.env["PATH"]}`);
  onTestFinished(() => void vi.unstubAllEnvs());
}
