/** Cotal's side of a ticket: three model agents in a local space, published over A2A. Only the caller's rate limits are raised. */
import { randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { readStackRecord } from "../../../shared/local/stack-record.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { INSTALLED_CLI } from "../support/installation.ts";
import { processTree } from "../support/resident.ts";
import { PEERS } from "../tickets/texts.ts";
import { startModel } from "./model.ts";
import { type Side, newHome, post } from "./side.ts";

type Artifact = { parts: { text?: string }[] };
type Reply = {
  result?: { task?: { artifacts?: Artifact[] }; artifactUpdate?: { artifact: Artifact; append?: boolean } };
};

const specialist = (role: string) => ({
  role,
  description: `Answers ${role} questions`,
  instructions: `You are the ${role} specialist.`,
});

const teamFile = (url: string) => ({
  apiVersion: "cotal/v1",
  kind: "Mesh",
  model: { name: "mock", url },
  agents: {
    support: { role: "support", peers: PEERS, instructions: "Help customers. Ask both specialists." },
    ...Object.fromEntries(PEERS.map((role) => [role, specialist(role)])),
  },
});

function answerIn(replies: readonly Reply[]): string {
  let answer = "";
  for (const { result } of replies) {
    const artifact = result?.artifactUpdate?.artifact ?? result?.task?.artifacts?.[0];
    if (artifact === undefined) continue;
    if (result?.artifactUpdate?.append !== true) answer = "";
    answer += artifact.parts.map((part) => part.text).join("");
  }
  return answer || JSON.stringify(replies);
}

/** `settings` are further environment variables. */
export async function startCotal(cleanup: AsyncDisposableStack, settings: Record<string, string> = {}) {
  const model = await startModel(cleanup);
  const { home, env: clean } = newHome(cleanup);
  const state = join(home, "state");
  const env = { ...clean, COTAL_STATE: state, COTAL_A2A_PORT: String(await freePort()), ...settings };
  const cotal = async (...args: string[]): Promise<string> =>
    (await execa(process.execPath, [INSTALLED_CLI, ...args], { cwd: home, env, extendEnv: false, stdin: "ignore" }))
      .stdout;
  const items = async (...args: string[]) =>
    (await cotal(...args, "--json")).split("\n").map((line) => JSON.parse(line));
  cleanup.defer(async () => {
    await cotal("down");
  });

  writeFileSync(join(home, "cotal.yaml"), JSON.stringify(teamFile(model.url)));
  const port = await freePort();
  await cotal("up", "--detach", "--port", String(port));
  await cotal("team", "up");
  await cotal("actor", "secret", "shop", "--a2a-only", "--out", "shop.json");
  await cotal("task", "limits", "support", "--max-requests-per-hour=1000000");
  const access = ["--role=support", "--caller=shop", "--rate=100000", "--mcp", "--chat"];
  const { url } = (await items("agent", "publish", "support", ...access)).at(-1);
  const { owner, actor, secret } = JSON.parse(readFileSync(join(home, "shop.json"), "utf8"));
  const headers = { authorization: `Bearer ${owner}.${actor}.${secret}`, "a2a-version": "1.0" };
  const runners = new Set<number>((await items("ps")).flatMap(({ runnerPid }) => runnerPid ?? []));
  if (runners.size === 0) throw new Error("cotal ps shows no process of an agent");

  const side: Side = {
    name: "cotal",
    model,
    ask: async ({ text, conversation, isStreamed }) => {
      const message = { messageId: randomUUID(), contextId: conversation, role: "ROLE_USER", parts: [{ text }] };
      const method = isStreamed ? "SendStreamingMessage" : "SendMessage";
      return answerIn(await post<Reply>(url, { jsonrpc: "2.0", id: 1, method, params: { message } }, headers));
    },
    processes: () => {
      const stack = readStackRecord(state);
      if (stack === undefined) throw new Error("the space has stopped");
      // A process has the name of the last of these that it is, or descends from.
      const roots: [number, string][] = [
        [stack.launcher.pid, "launcher"],
        ...stack.children.map(({ process: { pid }, name }): [number, string] => [pid, name.replace(/^the /, "")]),
        ...Array.from(runners, (pid): [number, string] => [pid, "agents"]),
      ];
      return new Map(roots.flatMap(([root, name]) => processTree(root).map((pid) => [pid, name] as const)));
    },
  };
  return { ...side, cotal, url, headers, state, port };
}
