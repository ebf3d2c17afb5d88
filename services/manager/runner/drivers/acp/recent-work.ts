/** Remembers the last tool calls and the latest text of a turn, for people who watch it. Secrets are removed. */
import { sep } from "node:path";
import type { ToolCallUpdate } from "@agentclientprotocol/sdk";
import type { AgentActivity, ToolActivity } from "../../../../../shared/agents/contract/activity.ts";
import { at } from "../../../../../shared/agents/programs/presets/preset.ts";
import { keepEnd } from "../../../../../shared/core/contract/shorten.ts";
import type { Transcript } from "../../transcript.ts";

const MAX_CALLS = 5;
const MAX_TITLE_LENGTH = 300;
const MAX_TEXT_LENGTH = 1000;
const ENDED_STATES: Readonly<Record<string, ToolActivity["state"]>> = { completed: "done", failed: "failed" };

export type RecentWork = {
  /** `call` has the fields of all its updates so far. */
  readonly setCall: (call: ToolCallUpdate) => void;
  /** `text` is already free of secrets. */
  readonly setText: (text: string) => void;
  readonly describe: (call: ToolCallUpdate) => ToolActivity;
  readonly read: () => AgentActivity;
};

/** Paths in `directory` are shown relative to it. */
export function trackRecentWork({ clean }: Pick<Transcript, "clean">, directory: string): RecentWork {
  const calls = new Map<string, ToolCallUpdate>();
  let latestText = "";
  const describe = (call: ToolCallUpdate): ToolActivity => ({
    title: clean(titleOf(call).replaceAll(directory + sep, ""), MAX_TITLE_LENGTH),
    state: ENDED_STATES[call.status ?? ""] ?? "running",
  });
  return {
    describe,
    setCall: (call) => {
      // Some programs send a further update for a call that has ended, which lacks its title.
      calls.set(call.toolCallId, { ...calls.get(call.toolCallId), ...call });
      const [oldest = ""] = calls.keys();
      if (calls.size > MAX_CALLS) calls.delete(oldest);
    },
    setText: (text) => {
      if (text.trim() !== "") latestText = keepEnd(text.trim(), MAX_TEXT_LENGTH, "…");
    },
    read: () => ({ calls: [...calls.values()].map(describe), text: latestText }),
  };
}

/** Programs give a command various titles, such as "Terminal" or the model's description of it. */
function titleOf({ kind, title, rawInput }: ToolCallUpdate): string {
  const command = at(rawInput, "command");
  return kind === "execute" && typeof command === "string" ? `Run ${command}` : (title ?? "Tool call");
}
