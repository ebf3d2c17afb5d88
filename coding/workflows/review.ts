/**
 * The workflow of `cotal review`: tests commits that already exist, has an agent review them, and runs the tests that it
 * attaches to its findings. It asks nobody, and lands nothing.
 */
import { asStepError } from "./lib/errors.ts";
import { review } from "./lib/findings.ts";
import { reserveManager } from "./lib/manager.ts";
import { excerptOf, firstLineOf } from "./lib/text.ts";
import { type Change, testCommits, tryToRemoveWorktree } from "./lib/worktrees.ts";
import { conclude, isAmbiguous } from "./review/conclusion.ts";
import { type Input, type Pull, readInput } from "./review/input.ts";
import { CLARIFY_PROMPT, reviewerPrompt } from "./review/prompt.ts";
import { beginReport, finishReport, readPull } from "./review/pull-request.ts";

const WORKTREE = "review";

function testSubject(input: Input, pull: Pull | null): Promise<Change> {
  const { reviewer, check, isTrusted } = input;
  if (pull === null) {
    assert(input.commits !== null, "the input needs commits or a pull request");
    return testCommits(WORKTREE, { persona: reviewer, review: input.commits }, check);
  }
  const { base, commit, number, target, branch, isOwn } = pull;
  const commits = { base, commit, ...(branch === undefined ? {} : { pull: { number, target, branch } }) };
  const risk = isTrusted ? "accepted" : "confined";
  return testCommits(WORKTREE, { persona: reviewer, review: commits, untrusted: isOwn ? undefined : risk }, check);
}

/** No agent is paid if the tests cannot run at all. */
function assertReviewable({ files, evidence: { tests } }: Change): void {
  assert(files.length > 0, "there is nothing to review, because no file differs from the base");
  if (tests?.before.status !== "cannot-run" || tests.after?.status !== "cannot-run") return;
  assert(
    false,
    `the tests cannot run (${tests.command}): ${tests.after.reason}\n${excerptOf(tests.after.output, 500)}`,
  );
}

/** Asks once whether the review happened. Without an answer, the verdict stays ambiguous, and does not pass. */
async function clarify(reviewer: Cotal.Agent, verdict: Cotal.Verdict): Promise<Cotal.Verdict> {
  try {
    const schema = { reviewed: "boolean" } as const;
    const { reviewed } = await ask(reviewer, { name: "clarify", prompt: CLARIFY_PROMPT, schema });
    return { ...verdict, reviewed };
  } catch (error) {
    log(`The reviewer did not say whether it read the change: ${firstLineOf(asStepError(error).message, 300)}`);
    return verdict;
  }
}

async function askReviewer(input: Input, pull: Pull | null, change: Change): Promise<Cotal.Verdict> {
  const reviewer = await spawn(input.reviewer, { name: "reviewer", worktree: WORKTREE });
  cotal.defer(() => cotal.despawn(reviewer), { name: "agent" });
  const given = await review(reviewer, reviewerPrompt(input, pull, change), { change, check: input.check });
  const verdict = isAmbiguous(given) ? await clarify(reviewer, given) : given;
  return input.sameProgram === null ? verdict : { ...verdict, sameProgram: input.sameProgram };
}

const input = readInput();
await reserveManager({ repository: input.repository, agents: 1, personas: [input.reviewer], check: input.check });
const pull = await readPull(input);
const report = await beginReport(input, pull);
// Clean-ups run in reverse order, so the reviewer stops before its worktree is removed.
cotal.defer(() => tryToRemoveWorktree(WORKTREE), { name: "worktree" });
const change = await testSubject(input, pull);
assertReviewable(change);

const problems: string[] = [];
let verdict: Cotal.Verdict | null = null;
try {
  verdict = await askReviewer(input, pull, change);
} catch (error) {
  // The evidence is still worth showing.
  problems.push(`The reviewer gave no answer: ${firstLineOf(asStepError(error).message, 500)}`);
}

const conclusion = conclude(change.evidence, verdict, input);
const published = await finishReport(report, { change, verdict, conclusion }, problems);
cotal.output({ ...conclusion, change, review: verdict, ...(pull === null ? {} : { pull }), ...published, problems });
