/** The MCP tools with which a model settles a workflow's `turn` or `ask`, or a tracked request. */
import { z } from "zod";
import { JsonText } from "../../../../shared/mcp/json-argument.ts";
import { type Tool, defineTool } from "../../../../shared/mcp/tool.ts";
import { QUESTION_LIMITS } from "../../../../shared/agents/contract/questions.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../../shared/core/contract/errors.ts";
import type { TurnOutcome } from "../control/protocol.ts";
import { fitAnswer } from "../long-text.ts";
import { questionsIn, withQuestions } from "../answers/questions.ts";
import type { Child } from "../store.ts";
import type { AwaitedResult } from "../work/work.ts";
import type { ToolHost } from "./tool-host.ts";

/** Adapts a common tool to an agent whose final text is its answer. Any other agent answers with `cotal_dm`. */
export const forFinalText = (tool: Tool): Tool =>
  tool.name === "cotal_dm"
    ? { ...tool, description: "Send a direct message. To answer one, use your final text instead." }
    : tool;

/** `cancelling` is the tool that cancels a question. */
export function turnTools(started: Promise<ToolHost>, cancelling = "cotal_request"): Tool[] {
  const settle = async (outcomeOf: (awaited: AwaitedResult, earlier?: TurnOutcome) => TurnOutcome): Promise<string> => {
    const turn = (await started).turn();
    const awaited = turn?.work.awaited;
    if (turn === undefined || awaited === undefined) {
      throw notExecuted(ErrorCode.FailedPrecondition, "no workflow is waiting for this turn", "answer in plain text");
    }
    turn.tools.outcome = outcomeOf(awaited, turn.tools.outcome);
    return "Recorded. End your turn now.";
  };
  return [
    defineTool({
      name: "cotal_yield",
      description: "End a workflow turn or request as blocked, or hand it off to another agent.",
      input: z.object({
        status: z.enum(["done", "blocked", "handoff"]),
        to: z.string().max(128).optional().describe("For a handoff: the agent's name"),
        note: z.string().optional(),
      }),
      run: ({ status, to = "", note = "" }) =>
        settle(({ schema, needsAnswer }, earlier) => {
          if (needsAnswer || (schema !== undefined && status === "done"))
            throw badRequest("this turn is a question", "call cotal_answer");
          // A model that has asked may also report that it is blocked, which must not withdraw its questions.
          if (earlier !== undefined && questionsIn(earlier).length > 0) return earlier;
          if (status === "handoff" && to === "") throw badRequest("a handoff needs the field to");
          return {
            status,
            ...(status === "handoff" ? { to } : {}),
            ...(note === "" ? {} : { note: fitAnswer(note) }),
          };
        }),
    }),
    defineTool({
      name: "cotal_ask_user",
      description: "End a workflow turn or request with a question for the user. The answer starts your next turn.",
      input: z.object({
        question: z.string().min(1).max(QUESTION_LIMITS.text),
        choices: z.array(z.string().min(1).max(QUESTION_LIMITS.label)).max(QUESTION_LIMITS.choices).optional(),
      }),
      run: ({ question, choices = [] }) =>
        settle((awaited, earlier) =>
          withQuestions(awaited.needsAnswer ? awaited : {}, earlier, [
            { text: question, choices: choices.map((label) => ({ label })) },
          ]),
        ),
    }),
    defineTool({
      name: "cotal_answer",
      description: "Answer a question that has a schema.",
      input: z.object({
        value: JsonText.describe("A JSON object, as text, with the fields of the question's schema"),
      }),
      run: async ({ value }) => {
        const host = await started;
        return settle(({ schema, readAnswer }) => {
          if (schema === undefined) throw badRequest("this turn is not a question", "end it with a summary");
          assertNoReplyIsDue(host, cancelling);
          return readAnswer(value);
        });
      },
    }),
  ];
}

/** A message of this turn does not count, because a model that writes to a peer and answers needs no reply. */
function assertNoReplyIsDue({ parents, turn: currentTurn }: ToolHost, cancelling: string): void {
  const turn = currentTurn();
  if (turn === undefined) return;
  const isDue = ({ isMessage, mayBeThanks, isAwaited, at }: Child): boolean =>
    isAwaited && !mayBeThanks && !(isMessage && at >= turn.startedAt);
  const ids = parents.outstanding(turn.work.key, turn.inputs).flatMap((child) => (isDue(child) ? child.id : []));
  if (ids.length === 0) return;
  const next = `end your turn to wait for them, or call ${cancelling} with id and cancel for each that you do not need`;
  throw notExecuted(ErrorCode.FailedPrecondition, `you have not read the replies to ${ids.join(", ")}`, next);
}
