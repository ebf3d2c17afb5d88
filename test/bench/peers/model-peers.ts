/**
 * `model-peers`: the questions of `peers`, for a model agent. The baseline has the same instructions as its system message, and two
 * plain functions. Only the model's first call counts, so a request is cancelled once a peer has got its question.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { startManagedSpace } from "../../support/spaces/managed-space.ts";
import { MAX_CALL_TOKENS } from "../answers/model.ts";
import { type Report, benchLine } from "../support/line.ts";
import { INSTRUCTIONS, callFunctions, score } from "./peers.ts";
import { PEERS, QUESTIONS } from "./questions.ts";

export async function modelPeers(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const space = await startManagedSpace();
  cleanup.defer(space.stop);
  let reached = Promise.withResolvers<string>();
  for (const role of Object.keys(PEERS)) {
    await space.json("actor", "grant", role, "--role", role);
    const peer = await space.sessions.own({ credentials: signedIn({ actor: role, state: space.state }), role });
    peer.onRequest(async ({ signal }) => {
      reached.resolve(role);
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
      return "Done.";
    });
  }
  const { MODEL_URL: url, MODEL_NAME: model, MODEL_KEY: key } = process.env;
  // The last two are as in the baseline.
  const fields = {
    agent: "model",
    url,
    model,
    keyVariable: key && "MODEL_KEY",
    peers: PEERS,
    temperature: 0,
    maxOutputTokens: MAX_CALL_TOKENS,
  };
  writeFileSync(join(space.root, "personas", "lead.md"), `---\n${JSON.stringify(fields)}\n---\n${INSTRUCTIONS}\n`);
  await space.agents.spawn({ persona: "lead" });

  const system = { role: "system", content: INSTRUCTIONS } as const;
  const direct = await score("direct", (content) => callFunctions([system, { role: "user", content }]));
  const ours = await score("cotal", async (question) => {
    reached = Promise.withResolvers();
    const request = await space.session.request({ agent: "lead" }, question);
    const peer = await Promise.race([reached.promise, request.result().then(() => undefined)]);
    await request.cancel();
    const [details] = await space.json("task", "show", request.id);
    const output = JSON.stringify(details);
    return { reached: peer, promptTokens: Number(/"input":(\d+)/.exec(output)?.[1]), output: "" };
  });
  const right = { metric: "right_peer", unit: `of ${QUESTIONS.length}`, aim: ">= 1" };
  report(benchLine("model-peers", right, [ours.right], [direct.right]), right);
  const tokens = {
    metric: "prompt",
    unit: "tokens",
    aim: "<= 1.1",
    note: "the median of a first prompt, with its tools",
  };
  report(benchLine("model-peers", tokens, [ours.promptTokens], [direct.promptTokens]), tokens);
}
