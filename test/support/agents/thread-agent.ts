/** Starts `thread-agent.mjs`, and reads its logs. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

export const THREAD_AGENT = [process.execPath, join(import.meta.dirname, "thread-agent.mjs")];

function readLog(cwd: string, name: string) {
  const path = join(cwd, name);
  const lines = existsSync(path) ? readFileSync(path, "utf8").split("\n").slice(0, -1) : [];
  return lines.map((line) => JSON.parse(line));
}

export const promptsIn = (cwd: string): { sessionId: string; text: string; full: string }[] =>
  readLog(cwd, "prompts.jsonl");
export const closedIn = (cwd: string): string[] => readLog(cwd, "closed.jsonl");
