/** Runs in the sandbox: the review workflow with Gemini CLI and Qwen Code, while parts of the space are killed. */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { type Victim, reviewWithKills } from "../support/workflows/review-kills.ts";
import { enterSandbox } from "./sandbox.ts";
import { modelEnvironment, startTeamModel } from "./team-model.ts";

const OFFLINE_SETTINGS = JSON.stringify({
  privacy: { usageStatisticsEnabled: false },
  general: { enableAutoUpdate: false },
});
const FILES = {
  ".gemini/settings.json": OFFLINE_SETTINGS,
  ".qwen/settings.json": OFFLINE_SETTINGS,
  "project/.cotal/agents/coder.md": "---\nagent: gemini\n---\nWrite code.\n",
  "project/.cotal/agents/reviewer.md": "---\nagent: qwen\n---\nReview code.\n",
};
const state = resolve("state");

function kill(victim: Victim): void {
  const record = readFileSync(join(state, "run", "plane.json"), "utf8");
  const { children } = JSON.parse(record) as { children: { name: string; process: { pid: number } }[] };
  process.kill(Number(children.find(({ name }) => name === victim)?.process.pid), "SIGKILL");
}

const cotal = await enterSandbox();
for (const [file, text] of Object.entries(FILES)) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}
process.chdir("project");
cpSync(join(import.meta.dirname, "../../examples/workflows/review.js"), "review.js");
const model = await startTeamModel();
Object.assign(process.env, modelEnvironment(model.url), { COTAL_STATE: state });
try {
  await cotal("up", "--detach");
  console.log(JSON.stringify(await reviewWithKills(cotal, kill, "review.js")));
} finally {
  await cotal("down").finally(model.close);
}
