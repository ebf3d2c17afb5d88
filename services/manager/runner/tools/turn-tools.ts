/** The MCP tools with which a model settles a workflow's `turn` or `ask`. */
import { z } from "zod";
import { type Tool, defineTool } from "../../../../shared/mcp/tool.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../../shared/core/contract/errors.ts";
import type { TurnOutcome, WorkflowTurn } from "../control/protocol.ts";
import { fitAnswer } from "../long-text.ts";
import { parseAnswer } from "../turns/answers.ts";
import type { ToolHost } from "./tool-agent.ts";

export function turnTools(started: Promise<ToolHost>): Tool[] {
  const settle = async (outcomeOf: (workflow: WorkflowTurn) => TurnOutcome): Promise<string> => {
    const host = await started;
    const turn = host.turn();
    const workflow = turn && host.workflows.get(turn.key);
    if (turn === undefined || workflow === undefined) {
      throw notExecuted(ErrorCode.FailedPrecondition, "no workflow is waiting for this turn", "answer in plain text");
    }
    turn.outcome = outcomeOf(workflow);
    return "Recorded. End your turn now.";
  };
  return [
    defineTool({
      name: "cotal_yield",
      description: "End a workflow turn as blocked, or hand it off to another agent.",
      input: z.object({
        status: z.enum(["done", "blocked", "handoff"]),
        to: z.string().max(128).optional().describe("For a handoff: the agent's name"),
        note: z.string().optional(),
      }),
      run: ({ status, to = "", note = "" }) =>
        settle(({ schema }) => {
          if (schema !== undefined) throw badRequest("this turn is a question", "call cotal_answer");
          if (status === "handoff" && to === "") throw badRequest("a handoff needs the field to");
          return {
            status,
            ...(status === "handoff" ? { to } : {}),
            ...(note === "" ? {} : { note: fitAnswer(note) }),
          };
        }),
    }),
    defineTool({
      name: "cotal_answer",
      description: "Answer a workflow's question.",
      input: z.object({
        // Several model APIs reject or empty an object parameter that declares no properties.
        value: z
          .preprocess((value) => (typeof value === "string" ? value : JSON.stringify(value)), z.string())
          .describe("A JSON object, as text, with the fields of the question's schema"),
      }),
      run: ({ value }) =>
        settle(({ schema }) => {
          if (schema === undefined) throw badRequest("this turn is not a question", "end it with a summary");
          return { status: "answered", value: parseAnswer(value, schema) };
        }),
    }),
  ];
}
