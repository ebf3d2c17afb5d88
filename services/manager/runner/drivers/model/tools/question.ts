/** The tool with which the model asks the sender. The question ends the round, and the sender's answer begins the next. */
import { z } from "zod";
import { type AgentQuestion, QUESTION_LIMITS } from "../../../../../../shared/agents/contract/questions.ts";
import type { ModelStep, Step } from "../../../../../../shared/requests/contract/conversations.ts";
import { argumentsOf, callsOf, resultOf } from "../messages.ts";
import { type Tool, checkedBy } from "./tool.ts";

const Input = z.object({ question: z.string().trim().min(1).max(QUESTION_LIMITS.text) });

export const QUESTION_TOOL: Tool = {
  name: "ask_user",
  description: "Ask the user for missing details.",
  inputSchema: { type: "object", properties: { question: { type: "string" } }, required: ["question"] },
  check: checkedBy(Input),
  repeat: "safe",
  run: () => Promise.resolve({ outcome: "done", text: "Asked." }),
};

export function questionsIn(reply: ModelStep, steps: readonly Step[]): AgentQuestion[] {
  const asked = callsOf(reply).filter(
    (call) => call.tool === QUESTION_TOOL.name && resultOf(steps, call)?.outcome === "done",
  );
  const texts = asked.map((call) => Input.parse(argumentsOf(call)).question);
  // A turn can end with only so many, and none may be lost.
  const groups = texts.length > QUESTION_LIMITS.questions ? [texts.join("\n")] : texts;
  return groups.map((text) => ({ text, choices: [] }));
}
