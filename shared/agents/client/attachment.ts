/** The API for watching and steering a running agent. */
import type { AgentInfo, LogEntry } from "../contract/manager-shapes.ts";

/** Options of `attach`. */
export type AttachOptions = {
  /** Cancels the call, or detaches once it has returned. */
  readonly signal?: AbortSignal;
  /** How long to try to reattach after an interruption. Default: 60,000. With 0, an interruption ends the events. */
  readonly reconnectMs?: number;
};

/** Why an attachment ended or was interrupted. `closed` means that you detached. */
export type DetachReason =
  | "closed"
  | "process-exit"
  | "target-despawn"
  | "manager-restart"
  | "expired"
  | "disconnected";

/** What an attachment receives from the agent. Every event is plain JSON. */
export type AttachEvent =
  /** Reset the terminal to this size. The `output` that follows redraws it. */
  | { readonly type: "screen"; readonly cols: number; readonly rows: number }
  /** Terminal output, with escape sequences. */
  | { readonly type: "output"; readonly data: string }
  /** A transcript entry: first the latest 100, then each new one. None is repeated. */
  | { readonly type: "entry"; readonly entry: LogEntry }
  /** Output was skipped because you read too slowly. For a terminal, a `screen` follows. */
  | { readonly type: "dropped"; readonly count: number; readonly unit: "bytes" | "entries" }
  /** The agent refused your input. */
  | { readonly type: "rejected"; readonly message: string }
  /** Input sent just before this may be lost. `reconnected` or `end` follows. */
  | { readonly type: "reconnecting"; readonly reason: DetachReason }
  | { readonly type: "reconnected" }
  /** Always the last event. `message` says why reattaching failed. */
  | { readonly type: "end"; readonly reason: DetachReason; readonly message?: string };

/**
 * A two-way stream with an agent, from `attach`. `write` and `prompt` throw `unavailable` while reconnecting, and
 * `resource-exhausted` if too much input is pending.
 */
export type Attachment = {
  readonly agent: AgentInfo;
  readonly mode: "terminal" | "transcript";
  /** Iterate once. Leaving the loop detaches. */
  readonly events: AsyncIterable<AttachEvent>;
  /** Types into a terminal agent. */
  readonly write: (data: string) => void;
  /** Starts a turn whose answer appears in the transcript. */
  readonly prompt: (text: string) => void;
  /** Resizes a terminal agent's screen for all its viewers. */
  readonly resize: (cols: number, rows: number) => void;
  /** Detaches. The agent keeps running. */
  readonly close: () => Promise<void>;
};
