/**
 * `peers`: gives a real model 20 questions that each need one of two peers, and counts how often it reaches the right one.
 *
 * The baseline offers the model two plain functions. Through Cotal, the model is an ACP agent whose persona declares the
 * peers, with and without `smallModel`. All sides have the same instructions and descriptions, and a new conversation for each question. Only the
 * model's first call counts: in the baseline if it is valid, and through Cotal if the peer receives a request.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { type ManagedSpace, startManagedSpace } from "../../support/spaces/managed-space.ts";
import { type ChatMessage, MODEL_VARIABLES, type ModelTool, completeWithTools } from "../answers/model.ts";
import { type Report, benchLine, median } from "../support/line.ts";
import { PEERS, QUESTIONS } from "./questions.ts";

/** `output` is what the model wrote, for the log. */
type Attempt = { readonly reached: string | undefined; readonly promptTokens: number; readonly output: string };
type Ask = (text: string) => Promise<Attempt>;
type Score = { readonly right: number; readonly promptTokens: number };

const AGENT = [process.execPath, join(import.meta.dirname, "acp-agent.ts")];
export const INSTRUCTIONS =
  "You work in a shop's customer support. Pass each question to the colleague who can answer it.";

const FunctionArguments = z.object({ question: z.string().min(1) });
const FUNCTIONS: readonly ModelTool[] = Object.entries(PEERS).map(([peer, description]) => ({
  name: `ask_${peer}`,
  description,
  parameters: { type: "object", properties: { question: { type: "string" } }, required: ["question"] },
}));

export async function score(route: string, ask: Ask): Promise<Score> {
  const tokens: number[] = [];
  let right = 0;
  for (const { text, peer } of QUESTIONS) {
    const { reached, promptTokens, output } = await ask(text);
    tokens.push(promptTokens);
    if (reached === peer) right += 1;
    console.error(
      route,
      reached === peer ? "right" : "wrong",
      reached ?? "nobody",
      promptTokens,
      JSON.stringify(text),
      output,
    );
  }
  return { right, promptTokens: median(tokens) };
}

const askDirectly = (question: string): Promise<Attempt> =>
  // The instructions are in the user's message, as through Cotal. After a second system message, SmolLM2 ignores its tools.
  callFunctions([{ role: "user", content: `${INSTRUCTIONS}\n\n${question}` }]);

export async function callFunctions(messages: readonly ChatMessage[]): Promise<Attempt> {
  const { text, firstCall, promptTokens } = await completeWithTools(messages, FUNCTIONS);
  const isValid = FunctionArguments.safeParse(parseJson(firstCall?.arguments ?? "")).success;
  const reached = Object.keys(PEERS).find((peer) => isValid && firstCall?.name === `ask_${peer}`);
  return { reached, promptTokens, output: JSON.stringify({ text, firstCall }) };
}

/** Returns the list to which a peer adds its role when it receives a request. */
async function startPeers(space: ManagedSpace): Promise<string[]> {
  const reached: string[] = [];
  for (const role of Object.keys(PEERS)) {
    await space.json("actor", "grant", role, "--role", role);
    const peer = await space.sessions.own({ credentials: signedIn({ actor: role, state: space.state }), role });
    peer.onRequest(() => {
      reached.push(role);
      return "Done.";
    });
  }
  return reached;
}

async function startLead(space: ManagedSpace, reached: string[], smallModel: boolean): Promise<Ask> {
  const name = smallModel ? "small" : "lead";
  const fields = {
    smallModel,
    agent: "acp",
    command: AGENT,
    env: MODEL_VARIABLES.filter((name) => process.env[name] !== undefined),
    promptFormat: "text",
    peers: PEERS,
  };
  writeFileSync(
    join(space.workspace, "..", "personas", `${name}.md`),
    `---\n${JSON.stringify(fields)}\n---\n${INSTRUCTIONS}\n`,
  );
  await space.agents.spawn({ persona: name, name });

  return async (question) => {
    reached.length = 0;
    const request = await space.session.request({ agent: name }, question, { thread: crypto.randomUUID() });
    const { text, usage } = await request.result();
    if (usage === undefined || usage.tokens === 0) throw new Error(`the model was not asked: ${text}`);
    return { reached: reached[0], promptTokens: usage.tokens, output: text };
  };
}

export async function peers(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const space = await startManagedSpace();
  cleanup.defer(space.stop);
  const reached = await startPeers(space);
  const direct = await score("direct", askDirectly);
  for (const smallModel of [true, false]) {
    const suffix = smallModel ? "_small_model" : "";
    const ours = await score(`cotal${suffix}`, await startLead(space, reached, smallModel));
    const right = { metric: `right_peer${suffix}`, unit: `of ${QUESTIONS.length}`, aim: ">= 0.9" };
    report(benchLine("peers", right, [ours.right], [direct.right]), right);
    const note = "the median of a conversation's first prompt, with its tools";
    const tokens = { metric: `prompt${suffix}`, unit: "tokens", note };
    report(benchLine("peers", tokens, [ours.promptTokens], [direct.promptTokens]), tokens);
  }
}
