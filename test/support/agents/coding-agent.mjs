// An ACP agent that stands in for a model in `cotal do`. The task's last line is `PLAN` and a JSON object:
//   turns:    for each of the coder's turns, the files to write, or a shell script, in which $ATTACHED lists files
//             and $PROMPT is the prompt
//   reports:  the final text of each of those turns
//   messages: the commit messages that it offers, in order
//   beforeMessage: a shell script that runs before each of those
//   reviews:  for each review, its answer, or a shell script. That can write the answer to the file $ANSWER, and
//             otherwise it approves if the script succeeds.
//   decisions: for each time that the reviewer is shown its tests' results, its list of decisions
//   commands: its answer when it is asked for the project's `setup` and `check`
//   reply:    its final text for any other question, which it then answers without a tool
//   memory:   the start of the paths of files in which each conversation outlasts the process
// The plan can instead be its argument. Scripts have the prompt in $PROMPT.
// With CAN_REOPEN=true, it offers to reopen its conversation, so a manager may put it on standby.
import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";

const send = (output, message) => output.write(`${JSON.stringify({ jsonrpc: "2.0", ...message })}\n`);
const run = (script) => spawnSync("/bin/sh", ["-ec", script], { stdio: ["ignore", 2, 2] }).status === 0;
let plan;

async function answer(value) {
  const socket = connect(process.env.COTAL_MCP_SOCKET);
  const replies = createInterface({ input: socket })[Symbol.asyncIterator]();
  const params = { protocolVersion: "2025-06-18", capabilities: {}, clientInfo: { name: "test", version: "1" } };
  send(socket, { id: 1, method: "initialize", params });
  await replies.next();
  const call = { name: "cotal_answer", arguments: { value: JSON.stringify(value) } };
  send(socket, { id: 2, method: "tools/call", params: call });
  await replies.next();
  socket.end();
}

function review(planned) {
  if (typeof planned !== "string") return planned;
  const file = (process.env.ANSWER = join(tmpdir(), `answer-${randomUUID()}`));
  const approved = run(planned);
  if (!existsSync(file)) return { approved, feedback: "Read." };
  const written = JSON.parse(readFileSync(file, "utf8"));
  rmSync(file);
  return written;
}

async function takeTurn({ sessionId, prompt }) {
  const { text, schema, attachedFiles = [] } = JSON.parse(prompt.at(-1).text.trim().split("\n").at(-1));
  // It does not announce that it takes images.
  if (prompt.length > 1) throw new Error("the prompt has an image");
  process.env.ATTACHED = attachedFiles.map(({ path }) => path).join(" ");
  process.env.PROMPT = text;
  plan ??= { turns: [], messages: [], reviews: [], ...JSON.parse(process.argv[2] ?? /^PLAN (.*)/m.exec(text)[1]) };
  const memory = plan.memory && `${plan.memory}-${sessionId}`;
  if (memory && existsSync(memory)) plan = JSON.parse(readFileSync(memory, "utf8"));
  let finalText = (schema ? undefined : plan.reports?.shift()) ?? "Done.";
  if (schema?.commitMessage && plan.beforeMessage) run(plan.beforeMessage);
  if (schema?.commitMessage) await answer({ commitMessage: plan.messages.shift() ?? "fix: correct the sum" });
  else if (schema?.check) await answer(JSON.parse(process.argv[2]).commands);
  else if (schema?.decisions) await answer({ decisions: plan.decisions?.shift() ?? [] });
  else if (schema && plan.reply) finalText = plan.reply;
  else if (schema) await answer(review(plan.reviews.shift() ?? ":"));
  else if (typeof plan.turns[0] === "string") run(plan.turns.shift());
  else {
    for (const [file, content] of Object.entries(plan.turns.shift() ?? {})) {
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, content);
    }
  }
  if (memory) writeFileSync(memory, JSON.stringify(plan));
  const update = { sessionUpdate: "agent_message_chunk", content: { type: "text", text: finalText } };
  send(process.stdout, { method: "session/update", params: { sessionId, update } });
  return { stopReason: "end_turn" };
}

const METHODS = {
  initialize: () => ({ protocolVersion: 1, agentCapabilities: { loadSession: process.env.CAN_REOPEN === "true" } }),
  "session/new": () => ({ sessionId: randomUUID() }),
  "session/prompt": takeTurn,
};

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  if (id !== undefined) send(process.stdout, { id, result: (await METHODS[method]?.(params)) ?? {} });
}
