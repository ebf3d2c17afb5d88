/**
 * Lets a new agent continue from another one's transcript. ACP cannot import a conversation, so the agent is shown the
 * end of the transcript together with its first prompt.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { AgentFile, readOptional, replaceFile } from "./files.ts";
import { readTranscript } from "./transcript.ts";

/** About 16,000 tokens. */
const MAX_HISTORY_LENGTH = 64_000;
const MAX_RECENT_LENGTH = 20_000;
const CONVERSATION_KINDS: readonly string[] = ["prompt", "text", "tool"];
const INTRODUCTION =
  "You continue the work of an earlier agent. These JSON lines are the end of its transcript. Do not answer them again.";
const NEW_CONVERSATION =
  "Your last conversation grew too long. These JSON lines are the end of its transcript. Do not repeat finished work.";

/** Call it before the agent's first runner starts. Safe to repeat. */
export function installTranscript(dir: string, transcript: string): void {
  // Stored as the rotated part of the new agent's own transcript, where `readTranscript` finds it.
  replaceFile(join(dir, AgentFile.OlderTranscript), transcript);
  const history = historyOf(dir, INTRODUCTION, MAX_HISTORY_LENGTH);
  if (history !== "") replaceFile(join(dir, AgentFile.History), history);
}

/** Returns what a new conversation is told of the agent's own last one, which was too long. */
export const recentHistory = (dir: string): string => historyOf(dir, NEW_CONVERSATION, MAX_RECENT_LENGTH);

function historyOf(dir: string, introduction: string, maxLength: number): string {
  let length = 0;
  const lines = readTranscript(dir, { limit: Infinity })
    .filter(({ kind }) => CONVERSATION_KINDS.includes(kind))
    .map(({ kind, text }) => JSON.stringify({ kind, text }))
    .toReversed()
    .filter((line) => (length += line.length) <= maxLength)
    .toReversed();
  return lines.length === 0 ? "" : `${introduction}\n${lines.join("\n")}\n\n`;
}

/** Returns the text that precedes the first prompt. A `fresh` start discards it for good. */
export function readHistory(dir: string, fresh = false): string {
  const path = join(dir, AgentFile.History);
  if (fresh) rmSync(path, { force: true });
  return readOptional(path);
}
