/**
 * An ACP agent whose requests are plans in JSON. It asks a peer for each of a plan's parts, and answers with the plan's
 * name and the parts' results. Like a weak model, it ignores Cotal's headings, and writes something in every turn. It logs
 * each prompt to `prompts.jsonl`, and each refused tool call to `errors.jsonl`.
 */
import { randomUUID } from "node:crypto";
import { appendFileSync, existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { openPeer, toolCaller } from "../../../services/manager/runner/scripted/json-rpc.ts";

const tools = new Map();

function open({ sessionId = randomUUID(), mcpServers }) {
  const [_bridge, socket, thread] = mcpServers[0].args;
  const callTool = toolCaller(socket, thread);
  tools.set(sessionId, async (name, args) => {
    const { ok, text } = await callTool(name, args);
    if (!ok) appendFileSync("errors.jsonl", `${JSON.stringify({ name, args, text })}\n`);
    return text.startsWith("{") ? JSON.parse(text) : {};
  });
  return { sessionId };
}

async function ask(call, { via, role, agent, plan }) {
  const text = JSON.stringify(plan);
  if (via === "cotal_dm") return call(via, { to: agent, text });
  return call(via, via === "cotal_request" && agent !== undefined ? { agent, text } : { role, text });
}

/** Records a part's result. Returns false if the reply is to something else, such as thanks. */
async function takeReply(call, work, { replyTo, state = "answered", from, id, text }) {
  const index = work.ids.indexOf(replyTo);
  if (index === -1) return false;
  work.results[index] ??= state === "answered" ? text.split("\n")[0] : "failed";
  const { thanks } = work.plan.parts[index];
  if (state === "answered" && thanks !== "no")
    await call("cotal_dm", { to: from, text: `Thanks, ${work.plan.name}`, replyTo: thanks === "reply" ? id : "" });
  return true;
}

async function respond(call, message) {
  if (message.text.startsWith("Thanks")) return message.text.replace("Thanks", "You're welcome");
  if (message.saveFilesIn === undefined) return "Noted.";
  const file = `work${basename(message.saveFilesIn)}`;
  let work = existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : undefined;
  let isNews = true;
  if (message.replyTo === undefined) {
    const plan = JSON.parse(message.text);
    const sent = await Promise.all(plan.parts.map((part) => ask(call, part)));
    work = { plan, ids: sent.map(({ id }) => id), results: {} };
    for (const { id, state, from, text } of sent) {
      if (state !== undefined && state !== "waiting" && state !== "working")
        await takeReply(call, work, { replyTo: id, state, from, id: "", text });
    }
  } else isNews = await takeReply(call, work, message);
  writeFileSync(`${file}.new`, JSON.stringify(work));
  renameSync(`${file}.new`, file);

  const { name, parts, ending } = work.plan;
  if (ending === "handOver") {
    await call("cotal_yield", { status: "done" });
    return `${name} is handed over`;
  }
  if (Object.keys(work.results).length < parts.length) return "Still waiting for the others.";
  if (ending === "fail") await call("cotal_yield", { status: "blocked", note: `${name} cannot be done` });
  if (ending !== "answer") return "";
  return isNews ? `${name}(${Object.values(work.results).join(" ")})` : "Glad to help.";
}

const runner = openPeer(process.stdin, process.stdout, {
  initialize: () => ({ protocolVersion: 1, agentCapabilities: { loadSession: !process.argv.includes("--forgetful") } }),
  "session/new": open,
  "session/load": open,
  "session/cancel": () => undefined,
  "session/prompt": async ({ sessionId, prompt }) => {
    const full = prompt.at(-1).text;
    const agent = process.env.COTAL_AGENT_NAME;
    appendFileSync("prompts.jsonl", `${JSON.stringify({ sessionId, agent, full, at: Date.now() })}\n`);
    const text = await respond(tools.get(sessionId), JSON.parse(full.split("\n").at(-1)));
    const update = { sessionUpdate: "agent_message_chunk", content: { type: "text", text } };
    runner.notify("session/update", { sessionId, update });
    return { stopReason: "end_turn" };
  },
});
process.stdin.on("end", () => process.exit());
