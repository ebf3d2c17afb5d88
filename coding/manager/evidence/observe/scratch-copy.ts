/**
 * Breaks files in a temporary checkout, and reports whether the check notices.
 *
 * Invariants
 * 1. A failure counts only if it has the breakage's number, or if the same checkout passes with the harmless form of the
 *    breakage. So a linter that objects to the edit gives no answer.
 * 2. A manager uses one such checkout of a repository at a time.
 */
import { join } from "node:path";
import type { TeamCommand } from "../../../../shared/agents/files/team-commands.ts";
import { digestHex, digestOf } from "../../../../shared/core/contract/canonical.ts";
import { ErrorCode, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { shellScript } from "../../../../shared/core/scripts.ts";
import { createKeyedQueue } from "../../../../shared/core/async/keyed-queue.ts";
import type { Copy } from "../../processes/sandboxes.ts";
import { type Tools, discardChanges } from "../../worktrees/checkouts.ts";
import type { Preparation } from "../../worktrees/records.ts";
import { prepareTemporary, withTemporaryCheckout } from "../../worktrees/temporary.ts";
import type { TestReport } from "../by-name/report.ts";
import { type FullRun, runCheck } from "../check.ts";
import { type Breakage, breakageOf, markerOf } from "./breakage.ts";
import { languageOf } from "./file-kinds.ts";
import { type Revision, readFile } from "./project.ts";
import type { Requirement } from "./requirements.ts";

export type Reaction = "noticed" | "unnoticed";

export type ScratchRequest = {
  readonly tools: Tools;
  /** The checkout whose sandbox and environment the copy gets. */
  readonly original: Copy;
  readonly revision: Revision;
  readonly command: TeamCommand;
  readonly signal: AbortSignal;
  /** The failures that do not count as a reaction. */
  readonly oldFailures?: TestReport | undefined;
};
type Scratch = ScratchRequest & { readonly copy: Copy };

/** Besides the run that breaks all tests at once. Each may need a second run, with the harmless form. */
const MAX_SINGLE_RUNS = 6;
const SEARCHED_CHARACTERS = 1_000_000;
const ENDS_WITH_SEMICOLON = /;\r?$/m;
const BREAK_FILES = "coding/manager/evidence/observe/scripts/break-files.sh";

const oneAtATime = createKeyedQueue();

/**
 * A requirement gets no reaction if the check does not work in the copy or rejects the edit itself, if there are too
 * many, or if an earlier one was not noticed.
 */
export function tryBreaking(
  request: ScratchRequest,
  requirements: readonly Requirement[],
): Promise<Map<Requirement, Reaction>> {
  const { tools, original, revision, signal } = request;
  const name = `scratch+${digestHex(digestOf(tools.data)).slice(0, 12)}`;
  return oneAtATime(`${name} ${original.repository}`, async () => {
    const reactions = new Map<Requirement, Reaction>();
    try {
      await withTemporaryCheckout(tools, { original, name, commit: revision.commit }, async (copy) => {
        await prepareTemporary(tools, copy, signal);
        await collectReactions({ ...request, copy }, requirements, reactions);
      });
    } catch (thrown) {
      // The setup or Git failed in the copy. The caller reports the requirements that have no reaction.
      if (toCotalError(thrown).code !== ErrorCode.FailedPrecondition) throw thrown;
    }
    return reactions;
  });
}

async function collectReactions(
  scratch: Scratch,
  requirements: readonly Requirement[],
  reactions: Map<Requirement, Reaction>,
): Promise<void> {
  // Most runners report every test file that fails, so one run can settle them all.
  const tests = requirements.filter(({ kind }) => kind !== "code");
  if (tests.length > 1) {
    const run = await runBroken(scratch, tests);
    for (const [index, requirement] of tests.entries()) {
      if (isClean(run)) reactions.set(requirement, "unnoticed");
      else if (quotesMarker(run, index)) reactions.set(requirement, "noticed");
    }
    if (isClean(run)) return;
  }

  for (const requirement of requirements.filter((each) => !reactions.has(each)).slice(0, MAX_SINGLE_RUNS)) {
    const run = await runBroken(scratch, [requirement]);
    if (isClean(run)) return void reactions.set(requirement, "unnoticed");
    if (!quotesMarker(run, 0) && !isClean(await runBroken(scratch, [requirement], "harmless"))) return;
    reactions.set(requirement, "noticed");
  }
}

/** A run can also notice by becoming `unconfirmed`, as when an optional extension module no longer compiles. */
const isClean = ({ status }: FullRun): boolean => status === "passed";

const quotesMarker = ({ output }: FullRun, index: number): boolean => output.includes(markerOf(index));

/** Runs the check on the commit with the files of these requirements broken. */
async function runBroken(
  scratch: Scratch,
  requirements: readonly Requirement[],
  form: keyof Breakage = "broken",
): Promise<FullRun> {
  const { tools, copy, revision, command, signal, oldFailures } = scratch;
  const { git } = tools;
  await discardChanges(git, copy.path, revision.commit);
  for (const [index, requirement] of requirements.entries()) await breakFiles(scratch, requirement, index, form);
  // A setup that runs again would undo uncommitted edits.
  const commit = ["commit", "--quiet", "--all", "--allow-empty", "--message=Break files to see if the check notices"];
  await git.run(copy.path, commit, { settings: await git.identity(copy.path) });
  const onSetup = (preparation: Preparation): Copy => Object.assign(copy, preparation);
  const request = { command, signal, onSetup, oldFailures, streamCharacters: SEARCHED_CHARACTERS };
  return (await runCheck(tools, copy, request)).run;
}

async function breakFiles(
  { tools, copy, revision }: Scratch,
  requirement: Requirement,
  index: number,
  form: keyof Breakage,
): Promise<void> {
  const { kind, files } = requirement;
  const sample = files.find((path) => languageOf(path) === "javascript");
  const usesSemicolons = sample !== undefined && ENDS_WITH_SEMICOLON.test(await readFile(revision, sample));
  const options = { index, isTest: kind !== "code", usesSemicolons };
  const edits = files.map((path) => ({ path, edit: breakageOf(path, options)[form] }));
  for (const edit of new Map(edits.map((each) => [each.edit?.text, each.edit])).values()) {
    if (edit === undefined) continue;
    const input = edits.flatMap((each) => (each.edit?.text === edit.text ? join(copy.path, each.path) : [])).join("\0");
    const script = shellScript(BREAK_FILES, edit.how, edit.text, edit.before);
    await tools.git.program(copy.path, ["xargs", "-0", ...script], { input }, "sh");
  }
}
