/**
 * Reads Claude Code's running totals. The adapter's count for a prompt leaves out subagents in the background, those in
 * the first prompt of a reopened conversation, and prompts that fail.
 */
import { createReadStream, lstatSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { sandboxOf } from "../../../../shared/agents/sandbox/settings.ts";
import { isObject, parseJson } from "../../../../shared/core/contract/json.ts";
import { tryListFolder } from "../../../../shared/core/files.ts";
import type { RunnerContext } from "../context.ts";
import { sumOfCounts } from "../drivers/vendors.ts";
import { at } from "../../../../shared/agents/programs/presets/preset.ts";
import { configPath } from "../../../../shared/agents/programs/environment.ts";
import { AgentFile } from "../files.ts";

/** The notification that `emitRawSDKMessages` turns on. */
export const CLAUDE_MESSAGE = "_claude/sdkMessage";

const COUNTS = ["inputTokens", "outputTokens", "cacheReadInputTokens", "cacheCreationInputTokens"];

/** Whether the notification says that the model has reached its token limit. Its next message continues the text. */
export const isCutOff = (params: unknown): boolean =>
  at(params, "message", "event", "delta", "stop_reason") === "max_tokens" &&
  !at(params, "message", "parent_tool_use_id");

/** Returns the tokens of a conversation so far, from a result or a saved state. */
export function claudeTokens(message: unknown): number {
  const models = at(message, "modelUsage");
  const rows = Object.values(isObject(models) ? models : {});
  return sumOfCounts(rows.flatMap((row) => COUNTS.map((name) => at(row, name)))) ?? 0;
}

/**
 * Returns the totals from which a reopened conversation continues, or undefined if its file is not found. Claude Code
 * saves them when it exits, so after a kill they are those of an earlier exit, or zero.
 */
export async function savedClaudeTotals(
  { dir, launch, command }: RunnerContext,
  sessionId: string,
): Promise<{ tokens: number; cost: number } | undefined> {
  const projects =
    sandboxOf(launch.persona) === undefined
      ? configPath(command.env, "CLAUDE_CONFIG_DIR", ".claude", "projects")
      : join(dir, AgentFile.ProgramState, "claude", "projects");
  const name = `${sessionId}.jsonl`;
  const project = tryListFolder(projects).find((each) => tryListFolder(join(projects, each)).includes(name));
  if (project === undefined || !lstatSync(join(projects, project, name)).isFile()) return undefined;
  let saved: unknown;
  for await (const line of createInterface(createReadStream(join(projects, project, name)))) {
    const entry = line.includes('"cost-state"') ? parseJson(line) : undefined;
    if (at(entry, "type") === "cost-state") saved = entry;
  }
  return { tokens: claudeTokens(saved), cost: Math.max(0, Number(at(saved, "totalCostUSD")) || 0) };
}
