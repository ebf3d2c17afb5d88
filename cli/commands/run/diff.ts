/** `cotal run diff`: prints a run's change, which it reads from the Git repository on this machine. */
import { spawnSync } from "node:child_process";
import type { Command } from "commander";
import { readAllSteps } from "../../../shared/client/runs/runs.ts";
import { Change } from "../../../shared/protocol/api/workspace-contract.ts";
import { ErrorCode, notExecuted } from "../../../shared/protocol/base/errors.ts";
import { localWorkspace } from "../../connection/project-notices.ts";
import type { Target } from "../../connection/target.ts";
import { colourDiff } from "../../output/diff.ts";
import { type Invocation, handle } from "../../program.ts";
import { withRuns } from "./connect.ts";

const MAX_DIFF_MIB = 128;
/** Overrides the user's settings that would hide a part of the change, or keep it from being applied. */
const DIFF = ["diff", "--no-color", "--no-ext-diff", "--no-textconv", "--no-relative", "--ignore-submodules=none"];
const PREFIXES = ["--src-prefix=a/", "--dst-prefix=b/"];

export function registerDiff(run: Command): void {
  const command = run.command("diff <run>").description("Print the latest change in each of a run's worktrees.");
  handle(command, diff);
}

/** Throws if the repository on this machine lacks the commits. */
export function readDiff(target: Target, { base, commit, branch }: Change, ...options: string[]): Buffer {
  const { status, stdout, stderr, error } = spawnSync("git", [...DIFF, ...PREFIXES, ...options, base, commit, "--"], {
    cwd: localWorkspace(target) ?? ".",
    maxBuffer: MAX_DIFF_MIB * 2 ** 20,
  });
  if (status === 0) return stdout;
  const isTooLarge = error !== undefined && "code" in error && error.code === "ENOBUFS";
  const why = isTooLarge ? `it exceeds ${MAX_DIFF_MIB} MiB` : (error?.message ?? stderr.toString().split("\n")[0]);
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `cannot show the change on ${branch} here: ${why}`,
    `run git diff ${base} ${commit} in the manager's workspace`,
  );
}

async function diff(invocation: Invocation<object>, runId = ""): Promise<void> {
  const { out } = invocation;
  const target = invocation.target();
  const { steps } = await withRuns(invocation, (runs) => readAllSteps(runs, runId));
  const changes = steps.flatMap(({ kind, result }) => (kind === "diff" && Change.safeParse(result).data) || []);
  if (changes.length === 0) {
    const next = `see its steps with cotal run show ${runId}`;
    throw notExecuted(ErrorCode.NotFound, `run ${runId} has not recorded a change`, next);
  }
  for (const change of new Map(changes.map((each) => [each.worktree, each])).values()) {
    if (change.files.length === 0) out.note(`The worktree ${change.worktree} has no changes.`);
    if (out.json) out.item({ kind: "change", ...change, diff: readDiff(target, change).toString() });
    else if (process.stdout.isTTY) out.lines(colourDiff(out, readDiff(target, change).toString().trimEnd()));
    else process.stdout.write(readDiff(target, change, "--binary"));
  }
}
