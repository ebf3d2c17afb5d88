// A coder works on a task until a reviewer accepts it. Then a person decides.
//
//   cotal run simulate review.js --defaults
//   cotal run start review.js --input '{"task":"Add a --verbose flag"}'

const task = cotal.input?.task ?? "Find one small improvement to this project and make it.";
const maxRounds = cotal.input?.maxRounds ?? 5;

const coder = await spawn("coder");
const reviewer = await spawn("reviewer");

let prompt = `Implement this task, then summarise your change: ${task}`;
let rounds = 0;
let summary = "";

while (true) {
  rounds += 1;
  const work = await turn(coder, { name: "implement", prompt });
  summary = work.note ?? "(no summary)";
  assert(work.status !== "blocked", `the coder is blocked: ${summary}`);

  const review = await ask(reviewer, {
    name: "review",
    prompt: `Review round ${rounds} of this task: ${task}\n\nThe coder reports: ${summary}`,
    schema: { approved: "boolean", feedback: "string" },
    attempts: 3,
  });
  if (review.approved) {
    break;
  }
  assert(rounds < maxRounds, `the review still fails after ${rounds} rounds: ${review.feedback}`);
  prompt = `Address this review, then summarise your change: ${review.feedback}`;
}

const decision = await checkpoint("approve", `The review passed. Accept the change for "${task}"?`, { timeout: "7d" });

cotal.output({ approved: decision.value?.approved === true, by: decision.by, rounds, summary });
