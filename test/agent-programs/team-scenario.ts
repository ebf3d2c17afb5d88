/** Runs in the sandbox: starts Gemini CLI and Qwen Code from a team file, talks to them, and prints their answers. */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { enterSandbox } from "./sandbox.ts";
import { modelEnvironment, startTeamModel } from "./team-model.ts";

const OFFLINE_SETTINGS = JSON.stringify({
  privacy: { usageStatisticsEnabled: false },
  general: { enableAutoUpdate: false },
});
const FILES = {
  ".gemini/settings.json": OFFLINE_SETTINGS,
  ".qwen/settings.json": OFFLINE_SETTINGS,
  "project/cotal.yaml": `apiVersion: cotal/v1
kind: Mesh
agents:
  coder: { agent: gemini, instructions: Write code. }
  reviewer: { agent: qwen, instructions: Review code. }
`,
};

const cotal = await enterSandbox();
const rows = async <Row>(...args: string[]): Promise<Row[]> =>
  (await cotal(...args, "--json")).split("\n").map((line) => JSON.parse(line) as Row);

/** Returns the last of the `count` replies to a message. */
async function askCoder(text: string, count: number): Promise<object> {
  const [sent] = await rows<{ id: string }>("dm", "coder", text);
  const replies = await rows<{ replyTo: string; parts: object[] }>(
    "tail",
    "--dm",
    "--count",
    `${count}`,
    "--timeout",
    "120",
  );
  return { parts: replies.at(-1)?.parts, isReply: replies.every(({ replyTo }) => replyTo === sent?.id) };
}

for (const [file, text] of Object.entries(FILES)) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}
process.chdir("project");
const model = await startTeamModel();
Object.assign(process.env, modelEnvironment(model.url));
try {
  await cotal("up", "--detach");
  await cotal("team", "up");
  const byTool = await askCoder("ask reviewer answer by tool", 2);
  const plain = await askCoder("ask reviewer is it ready?", 2);
  const agents = await rows<{ name: string; pid: number }>("ps");
  process.kill(Number(agents.find(({ name }) => name === "coder")?.pid), "SIGKILL");
  console.log(JSON.stringify({ byTool, plain, agents, afterCrash: await askCoder("recall", 1) }));
} catch (error) {
  for (const name of ["coder", "reviewer"]) console.error(await cotal("logs", name).catch(String));
  throw error;
} finally {
  await cotal("down").finally(model.close);
}
