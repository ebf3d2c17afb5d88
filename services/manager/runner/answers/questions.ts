/**
 * Ends a workflow's turn with questions for a person.
 *
 * The agent does not wait inside its turn, where a timeout or a restart would lose the question. The turn ends as
 * `blocked`, the workflow asks with a checkpoint, and the answer is the prompt of the next turn.
 */
import { type AgentQuestion, QUESTION_LIMITS } from "../../../../shared/agents/contract/questions.ts";
import { badRequest } from "../../../../shared/core/contract/errors.ts";
import type { TurnOutcome, WorkflowTurn } from "../control/protocol.ts";

/** Adds questions to those that the turn has asked so far. Throws if it can take no more. */
export function withQuestions(
  { schema }: Pick<WorkflowTurn, "schema">,
  earlier: TurnOutcome | undefined,
  added: readonly AgentQuestion[],
): TurnOutcome {
  if (schema !== undefined)
    throw badRequest("nobody can be asked in this turn", "decide yourself, and call cotal_answer");
  const questions = [...questionsIn(earlier), ...added];
  if (questions.length > QUESTION_LIMITS.questions)
    throw badRequest(`a turn can ask at most ${QUESTION_LIMITS.questions} questions`, "end your turn");
  // A workflow that does not read `questions` shows the note.
  return { status: "blocked", note: questions.map(describe).join("\n\n"), questions };
}

export function questionsIn(outcome: TurnOutcome | undefined): readonly AgentQuestion[] {
  return outcome?.status === "blocked" ? (outcome.questions ?? []) : [];
}

function describe({ text, choices }: AgentQuestion): string {
  return [text, ...choices.map(({ label }) => `- ${label}`)].join("\n");
}
