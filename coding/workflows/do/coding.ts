/** The stage "code": the coder's turn, and the commit of its work through the repository's hooks. */
import { asStepError } from "../lib/errors.ts";
import { paragraphs } from "../lib/text.ts";
import { type Change, commitAsOne } from "../lib/worktrees.ts";
import { answerQuestions } from "./coder-questions.ts";
import { HAND_EDITS } from "./hand-edits.ts";
import { commitMessageOf } from "./commit-message.ts";
import {
  type Job,
  type Setback,
  type Tested,
  type Work,
  type Workplace,
  recordWork,
  setback,
  setbackForUser,
  summaryOf,
} from "./job.ts";
import { turnWithMessages } from "./messages.ts";
import { commitMessagePrompt } from "./prompts.ts";
import { type TestPlace, testRound } from "./testing.ts";

/** How often the coder writes the commit message before the user is asked about the hook that refuses it. */
const MAX_MESSAGES = 3;

/** Gives the job's coder a turn, which uses up one of its rounds. */
export async function code(job: Job, prompt: string): Promise<void> {
  job.rounds += 1;
  job.roundsLeft -= 1;
  const request = job.decisions.includes(HAND_EDITS) ? paragraphs(prompt, HAND_EDITS) : prompt;
  const work = await turnWithMessages(job, request, (whole) => takeTurn(job, whole, job.rounds === 1, job.decisions));
  recordWork(job, work);
}

/** Adds the user's answers to the coder's questions to `decisions`. */
export async function takeTurn(place: Workplace, prompt: string, isFirst: boolean, decisions: string[]): Promise<Work> {
  const { task, coder } = place;
  const files = isFirst && task.attachedFiles.length > 0 ? task.attachedFiles : undefined;
  return answerQuestions(place, await turn(coder, { name: "code", prompt, files }), decisions);
}

/** Commits and tests the work of a turn. Without `commitMessage`, the coder writes one. */
export async function commitAndTest(place: TestPlace, work: Work, commitMessage?: string): Promise<Tested> {
  const committed = await commit(place, commitMessage);
  if (committed.kind === "setback") return committed;
  const tested = committed.change.files.length > 0 ? await testRound(place, committed.change) : undefined;
  const change = tested?.change ?? committed.change;
  if (work.status !== "done") {
    return setbackForUser(`the coder did not finish (${work.status})`, summaryOf(work), change);
  }
  if (tested === undefined || change.files.length === 0) {
    return setbackForUser("the coder changed nothing", summaryOf(work), change);
  }
  return tested;
}

/** Makes all the work one commit. The coder rewrites a message that a hook refuses. */
async function commit(
  place: Workplace,
  firstMessage: string | undefined,
): Promise<{ kind: "committed"; change: Change } | Setback> {
  let message = firstMessage || (await writeMessage(place, null));
  for (let attempt = 1; ; attempt += 1) {
    let change: Change;
    try {
      change = await commitAsOne(place.worktree, message);
    } catch (error) {
      return setback("the work cannot be committed", asStepError(error).message);
    }
    const { refusal } = change.evidence;
    const isFinal = refusal?.of !== "message" || refusal.cannotRun || attempt === MAX_MESSAGES;
    if (isFinal) return { kind: "committed", change };
    message = await writeMessage(place, refusal.output);
  }
}

async function writeMessage(workplace: Workplace, refusal: string | null): Promise<string> {
  const { task, base, coder, coderName } = workplace;
  const pushed = workplace.pullRequest?.pushed.change.evidence.message ?? null;
  const prompt = commitMessagePrompt(task, base, refusal, pushed);
  let written = "";
  try {
    const answer = await ask(coder, { name: "message", prompt, schema: { commitMessage: "string" }, attempts: 2 });
    written = answer.commitMessage;
  } catch (error) {
    log(
      `The coder wrote no commit message, so ${pushed === null ? "the task" : "its last one"} is used: ${asStepError(error).message}`,
    );
  }
  return commitMessageOf(task, written.trim() || (pushed ?? ""), coderName);
}
