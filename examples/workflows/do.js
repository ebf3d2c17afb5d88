// The workflow of `cotal do`. A coder works on a branch, the tests run, a reviewer reads the change, and you decide
// whether it lands. Whatever stops the change goes back to the coder. The run fails if nothing lands.
//
// `cotal do` uses the copy in your project's root directory, if there is one, so you can edit this file.
//
//   cotal run simulate do.js --defaults --input '{"task":"Add a --verbose flag"}'

const MAX_ROUNDS = 5;
const WORKTREE = "work";

// `check` is the name of the command that runs the tests, or null. `checkLabel` describes it to people and agents.
const { task, coder = "coder", reviewer = "reviewer", check = "test", pr = false } = cotal.input ?? {};
assert(typeof task === "string", 'the input needs a task, such as {"task":"Add a --verbose flag"}');
const { checkLabel = check, commitMessage = task } = cotal.input;

// Shortens long text without splitting a character.
function endOf(text, length) {
  const end = [...text.slice(-2 * length)].slice(-length).join("");
  return end.length === text.length ? text : `[earlier text omitted]\n${end}`;
}

// Ends a round. `problem` is for you, and `advice` is for the coder.
const retry = (problem, advice) => ({ problem, advice });

async function tryToLand(change) {
  const checking = check === null ? {} : { check };
  try {
    return await cotal.land(change, { name: "land", ...(pr ? { via: "pr" } : checking) });
  } catch (error) {
    return { landed: false, reason: "error", detail: error.message, conflicts: [] };
  }
}

// Asks you to remove any obstacle that the coder cannot, such as uncommitted work or a missing sign-in of gh.
async function land(change) {
  while (true) {
    const result = await tryToLand(change);
    if (!["dirty-checkout", "no-base", "base-moved", "error"].includes(result.reason)) {
      return result;
    }
    const files = endOf((result.conflicts ?? []).join("\n"), 1000);
    const again = await checkpoint(
      "try-again",
      `Landing failed: ${result.detail}\n${files}\nFix that first. Try again?`,
    );
    if (again.value.approved !== true) {
      return result;
    }
  }
}

async function playRound(agents, prompt, description) {
  const work = await turn(agents.coder, { name: "code", prompt });
  const summary = endOf(work.note ?? "(no summary)", 4000);
  assert(work.status === "done", `the coder did not finish (${work.status}): ${summary}`);

  // Committing first keeps files that the tests or the reviewer write out of this change.
  let change = null;
  try {
    change = await cotal.diff(WORKTREE, { name: "change", message: description });
  } catch (error) {
    return retry("the work cannot be committed", error.message);
  }
  assert(change.files.length > 0, `the coder changed nothing: ${summary}`);

  if (check !== null) {
    const tests = await cotal.exec(check, { name: "test", worktree: WORKTREE });
    if (!tests.ok) {
      return retry(`the tests fail (${checkLabel})`, `${endOf(tests.stdout, 4000)}\n${endOf(tests.stderr, 4000)}`);
    }
  }
  const testResult = check === null ? "NOT RUN, because there is no test command" : `passed (${checkLabel})`;

  const review = await ask(agents.reviewer, {
    name: "review",
    prompt: [
      `Review a change for this task: ${task}`,
      `Read it with: git diff ${change.base} ${change.commit}`,
      `Tests: ${testResult}`,
      `The coder reports: ${summary}`,
      "Do not edit files. Approve unless something must be fixed, and keep your feedback short.",
    ].join("\n\n"),
    schema: { approved: "boolean", feedback: "string" },
    attempts: 3,
  });
  if (!review.approved) {
    return retry("the reviewer asks for changes", endOf(review.feedback, 8000));
  }

  const verdict = `Tests: ${testResult}\nReview: approved. ${endOf(review.feedback, 2000)}`;
  const question = pr ? "Open a pull request for this change?" : "Land this change?";
  const decision = await checkpoint("accept", `${question}\n${verdict}`, { change });
  if (decision.value.approved !== true) {
    assert((decision.note ?? "").trim() !== "", "you declined the change");
    return retry("the change was declined with a note", decision.note);
  }

  const result = await land(change);
  if (result.reason === "conflict" || result.reason === "check-failed") {
    const advice = "Merge the branch that you started from with git merge, fix the problem, and git add the files.";
    const files = endOf((result.conflicts ?? []).join("\n"), 2000);
    return retry("the change does not work with newer commits", `${result.detail}\n${files}\n${advice}`);
  }
  assert(result.landed || result.reason === "pull-request", result.detail);
  return { result: { ...result, tested: check !== null } };
}

async function playRounds(agents) {
  const testing = check === null ? "" : ` After your turn, it is tested with: ${checkLabel}`;
  let prompt = `${task}\n\nWork only in your current directory. Your work is committed for you.${testing}`;
  let description = commitMessage;
  for (let rounds = 1; ; rounds += 1) {
    const { result, problem, advice } = await playRound(agents, prompt, description);
    if (result !== undefined) {
      return { ...result, rounds };
    }
    assert(rounds < MAX_ROUNDS, `after ${rounds} rounds, ${problem}:\n${endOf(advice.trim(), 600)}`);
    log(`Back to the coder, because ${problem}.`);
    prompt = `Your change needs more work, because ${problem}:\n\n${advice}`;
    description = `Revise: ${commitMessage}`;
  }
}

const agents = {};
let hasSucceeded = false;
try {
  agents.coder = await spawn(coder, { name: "coder", worktree: WORKTREE, onFork: "adopt" });
  agents.reviewer = await spawn(reviewer, { name: "reviewer", worktree: WORKTREE, onFork: "adopt" });
  cotal.output(await playRounds(agents));
  hasSucceeded = true;
} finally {
  // The agents of a failed run would otherwise keep running.
  for (const agent of hasSucceeded ? [] : values(agents)) {
    await cotal.despawn(agent);
  }
}
