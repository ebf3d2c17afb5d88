/** Passes the coder's questions to the user, and the answers back. */
import { startOf } from "../lib/text.ts";
import type { Work, Workplace } from "./job.ts";
import { answersPrompt } from "./prompts.ts";
import { askUser } from "./questions.ts";

/** The limits of a checkpoint's `choices`. */
const MAX_CHOICES = 5;
const MAX_CHOICE_LENGTH = 40;
const LEAVE_TO_CODER = "let the coder decide";

/** Gives the coder further turns until one ends without a question. Fails the run if the user stops it. */
export async function answerQuestions(
  workplace: Workplace,
  first: Cotal.TurnResult,
  decisions: string[],
): Promise<Work> {
  const steered = [...(first.steered ?? [])];
  let result = first;
  while (result.questions !== undefined && result.questions.length > 0) {
    const answers: string[] = [];
    for (const question of result.questions) {
      answers.push(`The coder asked: ${question.text}\nThe user answered: ${await askOne(workplace, question)}`);
    }
    decisions.push(...answers);
    result = await turn(workplace.coder, { name: "code", prompt: answersPrompt(answers) });
    steered.push(...(result.steered ?? []));
  }
  return { ...result, steered };
}

async function askOne(workplace: Workplace, question: Cotal.AgentQuestion): Promise<string> {
  const choices = checkpointChoices(question);
  const { approved, choice, note } = await askUser(workplace, "question", describe(workplace, question), { choices });
  if (!approved) {
    assert(note !== null, "you stopped the task, and did not answer the coder's question");
    return note;
  }
  const picked = question.choices[choices.indexOf(choice ?? "")]?.label ?? "Decide this yourself.";
  return note === null ? picked : `${picked}\n${note}`;
}

/** Labels that are too long or not distinct get their number, by which the question's text gives them in full. */
function checkpointChoices({ choices }: Cotal.AgentQuestion): string[] {
  const labels = choices.slice(0, MAX_CHOICES).map(({ label }) => label);
  if (labels.length === 0) return [LEAVE_TO_CODER];
  const fits = (label: string, index: number): boolean =>
    label !== "" && label.length <= MAX_CHOICE_LENGTH && labels.indexOf(label) === index;
  return labels.every(fits)
    ? labels
    : labels.map((label, index) => startOf(`${index + 1}. ${label}`, MAX_CHOICE_LENGTH - 1));
}

function describe({ task, worktree }: Workplace, { text, choices }: Cotal.AgentQuestion): string {
  const coder = task.coders.length === 1 ? "The coder" : `The coder of ${worktree}`;
  const list = choices.map(
    ({ label, description }, index) => `  ${index + 1}. ${label}${description ? `: ${description}` : ""}`,
  );
  const advice = choices.length === 0 ? "Send your answer as a note." : "For any other answer, send a note.";
  return [`${coder} asks: ${text}`, ...list, advice].join("\n");
}
