/**
 * `answers`: asks a real model 40 questions, directly and as requests to an ACP agent, and counts the right answers.
 *
 * Each question has a new conversation, so each prompt has Cotal's instructions. The persona has none of its own.
 * `--full` also measures `promptFormat: json`.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ManagedSpace, startManagedSpace } from "../../support/spaces/managed-space.ts";
import { type Report, benchLine, median } from "../support/line.ts";
import { isFull } from "../support/rounds.ts";
import { type Completion, MODEL_VARIABLES, complete } from "./model.ts";
import { QUESTIONS, isRight } from "./questions.ts";

type Ask = (text: string) => Promise<Completion>;
type Score = { readonly right: number; readonly promptTokens: number };

const AGENT = [process.execPath, join(import.meta.dirname, "acp-agent.ts")];

async function score(route: string, ask: Ask): Promise<Score> {
  const tokens: number[] = [];
  let right = 0;
  for (const question of QUESTIONS) {
    const { text, promptTokens } = await ask(question.text);
    tokens.push(promptTokens);
    if (isRight(question, text)) right += 1;
    console.error(route, isRight(question, text) ? "right" : "wrong", JSON.stringify([question.text, text]));
  }
  return { right, promptTokens: median(tokens) };
}

async function startAgent({ agents, session, workspace }: ManagedSpace, format: string): Promise<Ask> {
  const fields = {
    agent: "acp",
    command: AGENT,
    env: MODEL_VARIABLES.filter((name) => process.env[name] !== undefined),
    promptFormat: format,
  };
  writeFileSync(join(workspace, "..", "personas", `${format}.md`), `---\n${JSON.stringify(fields)}\n---\n`);
  await agents.spawn({ persona: format, name: "assistant" });
  return async (question) => {
    const request = await session.request({ agent: "assistant" }, question, { thread: crypto.randomUUID() });
    const { state, text, usage } = await request.result();
    if (usage?.tokens === undefined) throw new Error(`the model was not asked: ${text}`);
    return { text: state === "answered" ? text : "", promptTokens: usage.tokens };
  };
}

export async function answers(report: Report): Promise<void> {
  const direct = await score("direct", (content) => complete([{ role: "user", content }]));
  for (const format of isFull ? ["text", "json"] : ["text"]) {
    await using cleanup = new AsyncDisposableStack();
    const space = await startManagedSpace();
    cleanup.defer(space.stop);
    const ours = await score(format, await startAgent(space, format));

    const right = {
      metric: `right_${format}`,
      unit: `of ${QUESTIONS.length}`,
      ...(format === "text" && { aim: ">= 0.8" }),
    };
    report(benchLine("answers", right, [ours.right], [direct.right]), right);
    const tokens = { metric: `prompt_${format}`, unit: "tokens", note: "the median of a conversation's first prompt" };
    report(benchLine("answers", tokens, [ours.promptTokens], [direct.promptTokens]), tokens);
  }
}
