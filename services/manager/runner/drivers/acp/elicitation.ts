/** Reads the questions in an ACP elicitation, which Claude Code and Codex send when the model uses their question tool. */
import { z } from "zod";
import { type AgentQuestion, QUESTION_LIMITS } from "../../../../../shared/agents/contract/questions.ts";
import { keepStart } from "../../../../../shared/core/contract/shorten.ts";

const Choice = z.object({ const: z.string(), title: z.string().nullish(), description: z.string().nullish() });
const CodexMarks = z.object({ role: z.string(), isSecret: z.boolean() }).partial();
const Field = z.object({
  title: z.string().nullish(),
  description: z.string().nullish(),
  oneOf: z.array(Choice).nullish(),
  /** For a field that takes several choices. */
  items: z.object({ anyOf: z.array(Choice).optional() }).nullish(),
  _meta: z.object({ codex: CodexMarks.optional() }).nullish(),
});
type Field = z.infer<typeof Field>;
const Form = z.object({
  message: z.string(),
  toolCallId: z.string().nullish(),
  requestedSchema: z.object({ properties: z.record(z.string(), Field) }),
  _meta: z.object({ codex: z.unknown().optional() }).nullish(),
});

/** Claude Code adds a field such as `question_0_custom` to each question, for an answer in the user's own words. */
const CLAUDE_OWN_WORDS = /^question_\d+_custom$/;

/**
 * Returns nothing for a form that the model did not write, such as one of an MCP server, and for one that asks for a
 * secret, because answers are stored and shown.
 */
export function questionsInForm(request: unknown): AgentQuestion[] {
  const form = Form.safeParse(request).data;
  if (form === undefined) return [];
  const isFromCodex = form._meta?.codex !== undefined;
  if (!isFromCodex && !form.toolCallId) return [];
  const fields = Object.entries(form.requestedSchema.properties);
  if (fields.some(([, field]) => field._meta?.codex?.isSecret === true)) return [];
  return fields
    .filter(([name, field]) => !CLAUDE_OWN_WORDS.test(name) && field._meta?.codex?.role !== "user_note")
    .map(([, field]) => questionOf((isFromCodex ? field.title : field.description) ?? form.message, field));
}

function questionOf(text: string, { oneOf, items }: Field): AgentQuestion {
  const all = oneOf ?? items?.anyOf ?? [];
  const choices = all.slice(0, QUESTION_LIMITS.choices).map(({ const: value, title, description }) => ({
    label: keepStart(title || value, QUESTION_LIMITS.label, "…"),
    ...(description && { description: keepStart(description, QUESTION_LIMITS.description, "…") }),
  }));
  const remarks = [
    ...(items ? ["Several choices can apply."] : []),
    ...(all.length > choices.length ? [`${all.length - choices.length} more choices are left out.`] : []),
  ];
  return { text: [keepStart(text, QUESTION_LIMITS.text, "…"), ...remarks].join("\n"), choices };
}
