/**
 * A support desk in a local space. The caller `shop` reaches the role `support` over A2A, whose managed agent asks two peers, and the
 * workflow `flow`, which asks the same peers. It uses only the CLI and HTTP, so it also works with an earlier release.
 */
import { randomUUID } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { Agent, type IncomingMessage, request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { execa } from "execa";
import { readStackRecord } from "../../../shared/local/stack-record.ts";
import { agentDirectories } from "../../../shared/local/stored-agents.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { connectStoreObserver } from "../../support/spaces/store-observer.ts";
import { until } from "../../support/until.ts";
import { INSTALLED_CLI } from "../support/installation.ts";
import { ANSWER, PEERS, PEER_QUESTION, TICKET } from "./texts.ts";

export type Desk = Awaited<ReturnType<typeof startDesk>>;
export type Publication = "support" | "flow" | "unattended";

const ROLES = ["support", ...PEERS];
const LIMITS = ["--max-open-requests", "10000", "--max-requests-per-hour", "1000000"];
/** The limits leave room for 500 streams. */
const SETTINGS = {
  COTAL_A2A_CONCURRENCY: "1000",
  COTAL_A2A_PER_CALLER: "1000",
  COTAL_NOTIFY_DESKTOP: "off",
  NODE_EXTRA_CA_CERTS: "",
};
const WORKFLOW = `
for (const role of ${JSON.stringify(PEERS)}) await cotal.request({ role }, ${JSON.stringify(PEER_QUESTION)}, { name: role });
cotal.output(${JSON.stringify(ANSWER)});`;

const personaOf = (role: string): string => `---
agent: acp
command: ${JSON.stringify([process.execPath, join(import.meta.dirname, "desk-agent.ts")])}
role: ${role}
maxConcurrentTurns: 16
maxTurnsPerHour: 1000000
---
Help customers.
`;

export const ticketMessage = (contextId: string = randomUUID()) => ({
  messageId: randomUUID(),
  contextId,
  role: "ROLE_USER",
  parts: [{ text: TICKET }],
});

export async function startDesk(cleanup: AsyncDisposableStack) {
  const project = mkdtempSync(join(tmpdir(), "cotal-bench-"));
  cleanup.defer(() => rmSync(project, { recursive: true, force: true, maxRetries: 3 }));
  const [state, port] = [join(project, "state"), await freePort()];
  const env = { ...SETTINGS, COTAL_A2A_PORT: String(await freePort()) };
  const cotal = (...args: string[]) =>
    execa(process.execPath, [INSTALLED_CLI, ...args, "--state", state], { cwd: project, env, stdin: "ignore" });
  const up = () => cotal("up", "--detach", "--port", String(port));
  cleanup.defer(async () => {
    await cotal("down");
  });

  mkdirSync(join(project, ".cotal", "agents"), { recursive: true });
  for (const role of ROLES) writeFileSync(join(project, ".cotal", "agents", `${role}.md`), personaOf(role));
  writeFileSync(join(project, "flow.js"), WORKFLOW);
  await up();
  for (const role of ROLES) await cotal("spawn", role);
  await cotal("actor", "grant", "absent", "--role", "unattended");
  await cotal("actor", "secret", "shop", "--a2a-only", "--capability", "run", "--out", "shop.json");
  const publish = async (name: Publication, ...target: string[]): Promise<string> => {
    const { stdout } = await cotal("agent", "publish", name, ...target, "--caller=shop", "--rate=100000", "--json");
    return JSON.parse(stdout.split("\n").at(-1) ?? "").url;
  };
  for (const role of ["support", "unattended"]) await cotal("task", "limits", role, ...LIMITS);
  const urls = {
    support: await publish("support", "--role", "support"),
    flow: await publish("flow", "--workflow", "flow.js"),
    unattended: await publish("unattended", "--role", "unattended"),
  };
  const { owner, actor, secret } = JSON.parse(readFileSync(join(project, "shop.json"), "utf8"));
  const caller = callerOf(urls, `${owner}.${actor}.${secret}`);

  return {
    ...caller,
    state,
    cotal,
    /** After `cotal down`. Returns once the agents and the A2A server work again. */
    upAgain: async (): Promise<void> => {
      await up();
      const answers = () =>
        caller.call("support", "GetTask", { id: "none" }).catch((error) => /no such task/.test(error));
      await until("the A2A server answers", async () => (await answers()) === true, 300_000);
      await caller.ticket();
    },
    openStore: () => connectStoreObserver(state, `nats://127.0.0.1:${port}`),
    /** The process ids of the broker, the daemons and the runners, by name. The agents' programs are left out. */
    processes: (): Record<string, number> => {
      const stack = readStackRecord(state);
      if (stack === undefined) throw new Error("the space has stopped");
      const runners = agentDirectories(state, "main").map((directory, index) => [
        `runner${index}`,
        JSON.parse(readFileSync(join(directory, "runner.json"), "utf8")).pid,
      ]);
      const children = stack.children.map((child) => [child.name, child.process.pid]);
      return Object.fromEntries([["launcher", stack.launcher.pid], ...children, ...runners]);
    },
  };
}

function callerOf(urls: Record<Publication, string>, token: string) {
  const agent = new Agent({ keepAlive: true, timeout: 4000 });
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/json", "a2a-version": "1.0" };
  const post = (name: Publication, method: string, params: object): Promise<IncomingMessage> =>
    new Promise((resolve, reject) => {
      const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method, params });
      request(urls[name], { method: "POST", agent, headers }, resolve).on("error", reject).end(body);
    });
  const call = async (name: Publication, method: string, params: object) => {
    const reply = (await json(await post(name, method, params))) as { result?: Record<string, unknown> };
    if (reply.result === undefined) throw new Error(`${method} has failed: ${JSON.stringify(reply)}`);
    return reply.result["task"] ?? reply.result;
  };
  return {
    post,
    call,
    /** Returns the task. Throws unless the answer has used both peers. */
    ticket: async (name: Publication = "support", contextId?: string) => {
      const task = await call(name, "SendMessage", { message: ticketMessage(contextId) });
      if (task.artifacts?.[0].parts[0].text !== ANSWER) throw new Error(`not answered: ${JSON.stringify(task.status)}`);
      return task;
    },
  };
}
