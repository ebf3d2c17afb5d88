/**
 * An ACP agent with any number of sessions, which it stores as files in its working directory. It logs each prompt to
 * `prompts.jsonl`, and by default answers with all the messages of that session. A message's first word can be a command.
 */
import { createHash, randomUUID } from "node:crypto";
import { appendFileSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const canReopen = !process.argv.includes("--forgetful");
const cancelled = new Set();
const prompted = new Set();
const servers = {};
let gathered = 0;
let sessions = 0;

const send = (message) => process.stdout.write(`${JSON.stringify({ jsonrpc: "2.0", ...message })}\n`);
const log = (file, entry) => appendFileSync(file, `${JSON.stringify(entry)}\n`);

async function prompt({ sessionId, prompt: blocks }) {
  const full = blocks.at(-1).text;
  const message = JSON.parse(full.split("\n").at(-1));
  const [command, argument] = message.text.split(" ");
  const emit = (content) =>
    send({
      method: "session/update",
      params: { sessionId, update: { sessionUpdate: "agent_message_chunk", content } },
    });
  const say = (text) => emit({ type: "text", text });
  const waitUntil = async (isReady) => {
    while (!isReady() && !cancelled.has(sessionId)) await sleep(20);
  };
  const commands = {
    bad: () => Promise.reject(new Error("cannot read this ticket")),
    crash: () => process.exit(1),
    long: () => say("é".repeat(Number(argument))),
    silent: () => undefined,
    refuse: () => (say("No."), "refusal"),
    json: () => say(message.lastAttempt === undefined ? "{}" : argument),
    /** Waits until the file exists. With the file `fail`, the first attempt then fails, and the next waits for `finish`. */
    hold: async () => {
      say("Working");
      await waitUntil(() => existsSync(argument));
      if (argument === "fail") {
        if (!full.includes("An earlier attempt")) throw new Error("try again");
        await waitUntil(() => existsSync("finish"));
      }
      say(", done");
    },
    gather: async () => {
      gathered += 1;
      await waitUntil(() => gathered >= Number(argument));
      say("together");
    },
    slow: async () => {
      say("Started");
      await sleep(Number(argument));
    },
    copy: () => {
      const bytes = readFileSync(message.attachedFiles[0].path);
      mkdirSync(message.saveFilesIn);
      writeFileSync(join(message.saveFilesIn, "copy.bin"), bytes);
      emit({ type: "resource", resource: { uri: "file:///note.txt", text: "a note" } });
      say(createHash("sha256").update(bytes).digest("hex"));
    },
    link: () => (mkdirSync(message.saveFilesIn), symlinkSync(argument, join(message.saveFilesIn, "link")), say("ok")),
    linkdir: () => (symlinkSync(argument, message.saveFilesIn), say("ok")),
  };
  const recite = () => {
    appendFileSync(`session-${sessionId}`, `${message.text};`);
    say(readFileSync(`session-${sessionId}`, "utf8"));
  };
  cancelled.delete(sessionId);
  prompted.add(sessionId);
  log("prompts.jsonl", { sessionId, text: message.text, full });
  const stopReason = await (commands[command] ?? recite)();
  return { stopReason: cancelled.has(sessionId) ? "cancelled" : stopReason === "refusal" ? stopReason : "end_turn" };
}

/** With `--one-registry`, a server's name has the same settings in all sessions, as in fast-agent. */
function register(mcpServers) {
  for (const { name, ...settings } of process.argv.includes("--one-registry") ? mcpServers : []) {
    if ((servers[name] ??= JSON.stringify(settings)) !== JSON.stringify(settings))
      throw new Error(`server '${name}' is already registered with different settings`);
  }
}

const methods = {
  initialize: () => ({
    protocolVersion: 1,
    agentCapabilities: { loadSession: canReopen, sessionCapabilities: { close: {} } },
  }),
  "session/new": ({ mcpServers }) => {
    register(mcpServers);
    if (process.argv.includes("--no-session")) throw new Error("no model is set");
    if (process.argv.includes("--refuse-second-session") && (sessions += 1) > 1) throw new Error("it has a session");
    const sessionId = process.argv.includes("--one-session") ? "only" : randomUUID();
    rmSync(`session-${sessionId}`, { force: true });
    return { sessionId };
  },
  "session/load": ({ mcpServers }) => (register(mcpServers), {}),
  "session/close": ({ sessionId }) => (prompted.has(sessionId) && log("closed.jsonl", sessionId), {}),
  "session/cancel": ({ sessionId }) => cancelled.add(sessionId),
  "session/prompt": prompt,
};

async function receive(line) {
  const { id, method, params } = JSON.parse(line);
  try {
    const result = await methods[method](params);
    if (id !== undefined) send({ id, result });
  } catch (error) {
    send({ id, error: { code: -32603, message: error.message } });
  }
}

createInterface({ input: process.stdin })
  .on("close", () => process.exit())
  .on("line", (line) => void receive(line));
