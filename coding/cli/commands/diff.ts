/** `cotal run diff`: prints a run's change. */
import type { Command } from "commander";
import { agentsOf } from "../../client/agents.ts";
import { readAllSteps, runsOf } from "../../../shared/workflows/client/runs.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { Change, type ChangeRef, GIT_DIFF } from "../../contract/workspace.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { localWorkspace } from "../../../cli/core/connection/project-notices.ts";
import type { Target } from "../../../cli/core/connection/target.ts";
import { colourDiff } from "../../../cli/core/output/diff.ts";
import { type Invocation, handle } from "../../../cli/program.ts";
import { withRuns } from "../../../cli/workflows/run/connect.ts";
import { runGitForBytes } from "../../../cli/core/git.ts";

type Source = { readonly target: Target; readonly session: Session | undefined; readonly runId: string };

const MAX_DIFF_BYTES = 128 * 2 ** 20;

export function registerDiff(run: Command): void {
  const command = run.command("diff <run>").description("Print the latest change in each of a run's worktrees.");
  handle(command, diff);
}

/** Yields the diff of a change that a run has recorded, whoever started that run. */
async function* patchOfRun(session: Session, runId: string, change: ChangeRef): AsyncIterable<string> {
  const [owner] = (await runsOf(session).get(runId)).startedBy.split(".");
  yield* agentsOf(session).patch(change, owner === session.me.principal.owner ? undefined : owner);
}

/** Reads from the repository on this machine if it has the commits, and otherwise from the worktree's manager. */
export async function readDiff(
  { target, session, runId }: Source,
  change: Change,
  ...options: string[]
): Promise<Buffer> {
  const { base, commit, branch } = change;
  const cwd = localWorkspace(target) ?? ".";
  const local = runGitForBytes(cwd, [...GIT_DIFF, ...options, base, commit, "--"], { maxBytes: MAX_DIFF_BYTES });
  if (local.status === 0) return local.stdout;
  const parts: string[] = [];
  try {
    if (session === undefined) throw notExecuted(ErrorCode.PermissionDenied, "you are not signed in");
    for await (const part of patchOfRun(session, runId, change)) parts.push(part);
  } catch (thrown) {
    const message = `cannot show the change on ${branch}: ${toCotalError(thrown).message}`;
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      message,
      `run git diff ${base} ${commit} in the manager's workspace`,
    );
  }
  return Buffer.from(parts.join(""));
}

function diff(invocation: Invocation<object>, runId = ""): Promise<void> {
  const { out } = invocation;
  return withRuns(invocation, async (runs, _caller, session) => {
    const { steps } = await readAllSteps(runs, runId);
    // An empty change that tested the base says nothing about an agent's later work.
    const firstTurn = steps.findIndex(({ kind }) => kind === "turn");
    const changes = steps.flatMap(({ kind, result }, index) => {
      const change = kind === "diff" ? Change.safeParse(result).data : undefined;
      return change === undefined || (index < firstTurn && change.evidence && change.files.length === 0) ? [] : change;
    });
    if (changes.length === 0) {
      const next = `see its steps with cotal run show ${runId}`;
      throw notExecuted(ErrorCode.NotFound, `run ${runId} has not recorded a change`, next);
    }
    const isPiped = !out.json && !process.stdout.isTTY;
    for (const change of new Map(changes.map((each) => [each.worktree, each])).values()) {
      if (change.files.length === 0) out.note(`The worktree ${change.worktree} has no changes.`);
      const bytes = await readDiff(
        { target: invocation.target(), session, runId },
        change,
        ...(isPiped ? ["--binary"] : []),
      );
      if (isPiped) process.stdout.write(bytes);
      else out.item({ kind: "change", ...change, diff: bytes.toString() }, colourDiff(out, bytes.toString().trimEnd()));
    }
  });
}
