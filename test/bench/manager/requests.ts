/** `requests`: asks a role whose ACP agent writes a word at once, and finishes two seconds later. */
import { spawn } from "node:child_process";
import { openPeer } from "../../../services/manager/runner/scripted/json-rpc.ts";
import { THREAD_AGENT } from "../../support/agents/thread-agent.ts";
import { startManagedSpace } from "../../support/spaces/managed-space.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { inTurn } from "../support/rounds.ts";

const ROUNDS = 7;
const AT_ONCE = 16;
const TEXT = "slow 2000";

type Measure = () => Promise<number>;

export async function requests(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const space = await startManagedSpace();
  cleanup.defer(space.stop);
  const threads = [`maxConcurrentTurns: ${AT_ONCE}`, "maxTurnsPerHour: 10000"];
  space.writePersona("slow", `command: ${JSON.stringify(THREAD_AGENT)}`, "role: slow", ...threads);
  await space.agents.spawn({ persona: "slow" });
  const send = () => space.session.request({ role: "slow" }, TEXT);

  const timeAnswers = async (count: number): Promise<number> => {
    const startedAt = performance.now();
    const results = await Promise.all(Array.from({ length: count }, async () => (await send()).result()));
    if (results.some(({ state }) => state !== "answered")) throw new Error("a request was not answered");
    return performance.now() - startedAt;
  };
  const timeFirstText: Measure = async () => {
    const startedAt = performance.now();
    let elapsedMs: number | undefined;
    for await (const _ of (await send()).stream()) elapsedMs ??= performance.now() - startedAt;
    if (elapsedMs === undefined) throw new Error("no text was streamed");
    return elapsedMs;
  };

  const child = spawn(process.execPath, THREAD_AGENT.slice(1), { cwd: space.workspace });
  cleanup.defer(() => void child.kill());
  let textAt = 0;
  const agent = openPeer(child.stdout, child.stdin, { "session/update": () => (textAt = performance.now()) });
  const timeAgentAlone: Measure = async () => {
    const startedAt = performance.now();
    const { sessionId } = await agent.request<{ sessionId: string }>("session/new", {});
    await agent.request("session/prompt", { sessionId, prompt: [{ text: JSON.stringify({ text: TEXT }) }] });
    return textAt - startedAt;
  };

  const compare = async (about: Metric, measure: Measure, baseline: Measure): Promise<void> => {
    const { ours, bare } = await inTurn(ROUNDS, measure, baseline);
    report(benchLine("requests", about, ours, bare), about);
  };
  const together = { metric: "sixteen_at_once", unit: "ms", aim: "<= 1.5", note: "beside one request" };
  await compare(
    together,
    () => timeAnswers(AT_ONCE),
    () => timeAnswers(1),
  );
  await compare({ metric: "first_text", unit: "ms", note: "beside the agent alone" }, timeFirstText, timeAgentAlone);
}
