/** The questions for a person with which an agent can end a workflow's turn. */
import { z } from "zod";

export const QUESTION_LIMITS = { questions: 10, text: 2000, choices: 10, label: 200, description: 300 } as const;

/** A question that an agent needs answered before it can continue. Without `choices`, the answer is free text. */
export const AgentQuestion = z.object({
  text: z.string(),
  choices: z.array(z.object({ label: z.string(), description: z.string().optional() })),
});
export type AgentQuestion = z.infer<typeof AgentQuestion>;
