/** Gives a task to several coders at once, each in its own worktree, and lets the user pick one result. */
import { hasOnlyOldFailures } from "../../contract/comparison-text.ts";
import { asStepError } from "../lib/errors.ts";
import { reserveAgents } from "../lib/manager.ts";
import { logUnsentNote } from "../lib/notes.ts";
import { endOf, paragraphs } from "../lib/text.ts";
import { type Change, isEditedSince, removeWorktree } from "../lib/worktrees.ts";
import { type Started, coderAt, spawnCoder, spawnReviewer } from "./agents.ts";
import { commitAndTest, takeTurn } from "./coding.ts";
import { type CrossResult, countResults, crossTable, crossTest } from "./cross-tests.ts";
import { HAND_EDITS, findHandEdits } from "./hand-edits.ts";
import { type Task, worktreeOf } from "./input.ts";
import { type Tested, type Work, type Workplace, newJob, recordWork } from "./job.ts";
import { offerLastingRule } from "./lasting-rule.ts";
import { prepareCoder } from "./prepare.ts";
import { notePrompt, noteText, revisionPrompt } from "./prompts.ts";
import { answerOf } from "./questions.ts";
import { finishTesting, withFullCheck } from "./testing.ts";

/** One coder's progress. It is the result of a branch, so it is plain JSON. */
type Attempt = {
  readonly index: number;
  /** Null if the coder did not start. */
  readonly coder: Cotal.Agent | null;
  readonly rounds: number;
  /** As in `Job`. */
  readonly decisions: readonly string[];
  readonly lastRound: { readonly work: Work; readonly tested: Tested } | null;
  /** The error that ended the attempt. */
  readonly failure: string | null;
};

/** An attempt that has a commit to show. */
type Candidate = {
  readonly attempt: Attempt;
  readonly coder: Cotal.Agent;
  readonly work: Work;
  readonly tested: Tested;
  readonly change: Change;
};

const PICK = "pick this attempt";
const VIEW_NEXT = "view the next";
const STATUSES_BEST_FIRST: readonly (Cotal.CheckStatus | undefined)[] = [
  "passed",
  "flaky",
  "unconfirmed",
  "failed",
  "cannot-run",
];

/**
 * Runs the attempts, and returns the job of the one that is picked. `running` lists the agents that are alive. A reviewer
 * starts first, so that no attempt is paid for if it cannot.
 */
export async function chooseAmongAttempts(task: Task, base: Change, running: Cotal.Agent[]): Promise<Started> {
  const firstReviewer = await spawnReviewer(task, worktreeOf(task, 0));
  running.push(firstReviewer);
  const attempts = await fanOut(range(task.coders.length), (index) => startAttempt(task, base, index), {
    name: "attempts",
    key: (index) => worktreeOf(task, index),
  });
  running.push(...attempts.flatMap(({ coder }) => coder ?? []));

  const { picked, others } = await pickAttempt(task, base, attempts);
  const { attempt, coder, work, tested, change } = picked;
  const keepsReviewer = attempt.index === 0;
  if (!keepsReviewer) await cotal.despawn(firstReviewer);
  for (const other of others) await removeAttempt(task, base, other);
  running.splice(0, running.length, coder);
  await reserveAgents(2, base);

  const workplace = workplaceOf(task, base, attempt.index, coder);
  const reviewer = keepsReviewer ? firstReviewer : await spawnReviewer(task, workplace.worktree);
  running.push(reviewer);
  const job = newJob(workplace, reviewer, attempt.rounds);
  recordWork(job, work);
  job.decisions.push(...attempt.decisions);
  return { job, firstRound: (await findHandEdits(job, change)) ?? { kind: "review", tested } };
}

function workplaceOf(task: Task, base: Change, index: number, coder: Cotal.Agent): Workplace {
  return { task, base, worktree: worktreeOf(task, index), coder, coderName: coderAt(task, index).coderName };
}

/** The failure of one attempt does not stop the others. */
function failed(attempt: Attempt, error: unknown): Attempt {
  return { ...attempt, failure: endOf(asStepError(error).message, 200) };
}

async function startAttempt(task: Task, base: Change, index: number): Promise<Attempt> {
  const attempt: Attempt = { index, coder: null, rounds: 0, decisions: [], lastRound: null, failure: null };
  const persona = coderAt(task, index).coder;
  try {
    const prompt = await prepareCoder(task, base, index, persona);
    const coder = await spawnCoder(persona, worktreeOf(task, index));
    return await continueAttempt(workplaceOf(task, base, index, coder), { ...attempt, coder }, prompt);
  } catch (error) {
    return failed(attempt, error);
  }
}

/** Lets a coder work until its change is ready, needs the user or stops changing, or until it has no rounds left. */
async function continueAttempt(place: Workplace, start: Attempt, firstPrompt: string): Promise<Attempt> {
  const decisions = [...start.decisions];
  let attempt = start;
  let prompt = firstPrompt;
  try {
    for (let round = 1; round <= place.task.maxRounds; round += 1) {
      const work = await takeTurn(place, prompt, attempt.rounds === 0, decisions);
      const tested = await testFully(place, await commitAndTest(place, work));
      const previous = attempt.lastRound?.tested;
      const isStuck = previous !== undefined && tested.change?.evidence.tree === previous.change?.evidence.tree;
      attempt = { ...attempt, rounds: attempt.rounds + 1, decisions: [...decisions], lastRound: { work, tested } };
      if (tested.kind === "ready" || tested.needsUser || isStuck) break;
      prompt = revisionPrompt(place.task, tested.problem, tested.output);
    }
    return await withEvidenceToShow(place, attempt);
  } catch (error) {
    return failed(attempt, error);
  }
}

/** No review comes between an attempt's turns and the user's pick, so the full check follows the quick ones at once. */
async function testFully(place: Workplace, tested: Tested): Promise<Tested> {
  return tested.kind === "ready" ? finishTesting(place, tested.change) : tested;
}

/** An attempt that a quick check stopped is also ranked and shown with the result of the full check. */
async function withEvidenceToShow(place: Workplace, attempt: Attempt): Promise<Attempt> {
  const { lastRound } = attempt;
  if (lastRound?.tested.kind !== "setback") return attempt;
  return { ...attempt, lastRound: { ...lastRound, tested: await withFullCheck(place, lastRound.tested) } };
}

function candidateOf(attempt: Attempt): Candidate | undefined {
  const { coder, lastRound, failure } = attempt;
  if (failure !== null || coder === null || lastRound === null || lastRound.tested.change === null) return undefined;
  return { attempt, coder, ...lastRound, change: lastRound.tested.change };
}

/** Only what Cotal observed counts. Lower is better, and the first difference decides. */
function scoresOf({ attempt, tested, change }: Candidate, crossResults: readonly CrossResult[]): number[] {
  const { tests, findings } = change.evidence;
  return [
    Number(change.files.length === 0),
    Number(tested.kind === "setback"),
    STATUSES_BEST_FIRST.indexOf(tests?.after?.status),
    Number(tests?.byName?.result === "unconfirmed"),
    tests?.byName?.stillFailing.count ?? 0,
    countResults(crossResults, attempt.index + 1, "fails"),
    findings.length,
    Number(tests?.changedTests !== "fail"),
    change.added + change.removed,
  ];
}

function compareCandidates(first: Candidate, second: Candidate, crossResults: readonly CrossResult[]): number {
  const secondScores = scoresOf(second, crossResults);
  const differences = scoresOf(first, crossResults).map((score, position) => score - (secondScores[position] ?? 0));
  return differences.find((difference) => difference !== 0) ?? 0;
}

function describeAttempt(task: Task, attempt: Attempt): string {
  const name = `Attempt ${attempt.index + 1} (${coderAt(task, attempt.index).coderName})`;
  const candidate = candidateOf(attempt);
  if (candidate === undefined) {
    const tested = attempt.lastRound?.tested;
    return `${name} failed: ${attempt.failure ?? endOf(tested?.kind === "setback" ? tested.output : "", 200)}`;
  }
  const { tested, change } = candidate;
  const { tests, findings } = change.evidence;
  const old = hasOnlyOldFailures(tests) ? ` (${tests?.byName?.stillFailing.count} as before)` : "";
  const result = tested.kind === "setback" ? tested.problem : `tests ${tests?.after?.status ?? "not run"}${old}`;
  return `${name}: ${result}; +${change.added} -${change.removed} lines; warnings: ${findings.length}`;
}

/** Shows the attempts, best first, until the user picks one. A note goes to the coder of the one that is shown. */
async function pickAttempt(
  task: Task,
  base: Change,
  attempts: readonly Attempt[],
): Promise<{ picked: Candidate; others: Attempt[] }> {
  const candidates = attempts.flatMap((attempt) => candidateOf(attempt) ?? []);
  const entrants = candidates.map(({ attempt, change }) => ({ number: attempt.index + 1, change }));
  const crossResults = await crossTest(entrants, task.check);
  const ranked = candidates.toSorted((first, second) => compareCandidates(first, second, crossResults));
  const table = crossTable(
    crossResults,
    ranked.map(({ attempt }) => attempt.index + 1),
  );
  const unusable = attempts.filter((attempt) => candidateOf(attempt) === undefined);
  const inOrder = [...ranked.map(({ attempt }) => attempt), ...unusable];
  const list = inOrder.map((attempt) => describeAttempt(task, attempt)).join("\n");
  assert(ranked.length > 0, `no attempt succeeded.\n${list}`);
  const choices = ranked.length > 1 ? [PICK, VIEW_NEXT] : [PICK];

  while (true) {
    for (const shown of ranked) {
      const { index } = shown.attempt;
      const question = `Pick attempt ${index + 1}, and remove the others? From best to worst:\n${paragraphs(list, table)}`;
      const decision = await checkpoint("pick", question, { change: shown.change, choices });
      const { approved, choice, note } = answerOf(decision);
      if (approved) logUnsentNote(note);
      if (approved && choice === VIEW_NEXT) continue;
      if (approved) return { picked: shown, others: attempts.filter((other) => other.index !== index) };
      assert(note !== null, "you picked no attempt");
      const workplace = workplaceOf(task, base, index, shown.coder);
      const revised = await reviseAttempt(workplace, shown, note);
      if (candidateOf(revised) !== undefined) return pickAttempt(task, base, attempts.with(index, revised));
      // Its earlier commit can still be picked.
      log(`${describeAttempt(task, revised)}\nYour note was not applied, so its earlier change is shown.`);
      return pickAttempt(task, base, attempts);
    }
  }
}

async function reviseAttempt(place: Workplace, { attempt, change }: Candidate, note: string): Promise<Attempt> {
  const aboutEdits = (await isEditedSince(change)) ? HAND_EDITS : "";
  const aboutRule = await offerLastingRule(place, note);
  const decisions = [...attempt.decisions, noteText(note), aboutEdits, aboutRule].filter((text) => text !== "");
  return continueAttempt(
    place,
    { ...attempt, decisions },
    paragraphs(notePrompt(place.task, note), aboutEdits, aboutRule),
  );
}

/** An attempt stays if the user has edited it, or may have, because it has something that was not shown. */
async function removeAttempt(task: Task, base: Change, { index, coder, lastRound, decisions }: Attempt): Promise<void> {
  const worktree = worktreeOf(task, index);
  if (coder !== null) {
    // This comes first, because the end of its coder may remove the directory, which would have to be prepared again.
    const { commit } = lastRound?.tested.change ?? base;
    const isEdited = decisions.includes(HAND_EDITS) || (await isEditedSince({ worktree, commit }));
    await cotal.despawn(coder);
    if (isEdited) {
      log(`Attempt ${index + 1} is kept, because you may have edited it. See cotal run worktree list.`);
      return;
    }
  }
  try {
    await removeWorktree(worktree, base.run);
  } catch (error) {
    log(`Attempt ${index + 1} was not removed: ${asStepError(error).message}`);
  }
}
