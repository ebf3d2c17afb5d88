/** Writes an agent's text, plans and the results of its tool calls to its transcript. */
import type { PlanEntry, ToolCallUpdate } from "@agentclientprotocol/sdk";
import { keepEnd, keepStart } from "../../../../../shared/core/contract/shorten.ts";
import type { Transcript } from "../../transcript.ts";
import { describeChange } from "../../permissions/tool-call-text.ts";
import { diffsOf, textsOf } from "../../permissions/tool-call.ts";
import { at } from "../../../../../shared/agents/programs/presets/preset.ts";

const STREAM_DELAY_MS = 250;
const MAX_PENDING_LENGTH = 256 * 1024;
/** How much earlier text is read again, to find a secret that continues over several lines. */
const CONTEXT_LENGTH = 8192;
const MAX_OUTPUT_LENGTH = 2000;
const MAX_DIFFS = 20;
const FIRST_HALF = /[\ud800-\udbff]/;

export type TextRecorder = { readonly add: (chunk: string) => void; readonly end: () => void };

/** Records text in whole lines while it is produced, so that no part of a secret is written before it is recognised. */
export function textRecorder(transcript: Transcript, onText?: (text: string) => void): TextRecorder {
  let recorded = "";
  let pending = "";
  let timer: NodeJS.Timeout | undefined;
  const record = (length: number): void => {
    const all = recorded + pending.slice(0, length);
    const [before, after] = [transcript.clean(recorded, Infinity), transcript.clean(all, Infinity)];
    let same = 0;
    while (same < before.length && before[same] === after[same]) same += 1;
    const text = after.slice(same).replace(/^\n+/, "");
    transcript.add("text", text);
    onText?.(text);
    [recorded, pending] = [all.slice(-CONTEXT_LENGTH), pending.slice(length)];
  };
  const recordLines = (): void => {
    timer = undefined;
    const lines = pending.slice(0, pending.lastIndexOf("\n") + 1);
    // A private key is recognised as a whole.
    if (lines !== "" && lines.lastIndexOf("-----BEGIN") <= lines.lastIndexOf("-----END")) record(lines.length);
  };
  return {
    add: (chunk) => {
      pending += chunk;
      // The second half of a character can be in the next chunk.
      if (pending.length > MAX_PENDING_LENGTH) record(pending.length - Number(FIRST_HALF.test(pending.slice(-1))));
      else timer ??= setTimeout(recordLines, STREAM_DELAY_MS);
    },
    end: () => {
      clearTimeout(timer);
      timer = undefined;
      if (pending !== "") record(pending.length);
      recorded = "";
    },
  };
}

export function recordPlan(transcript: Transcript, entries: readonly PlanEntry[]): void {
  transcript.add("plan", entries.map(({ status, content }) => `[${status.replace("_", " ")}] ${content}`).join("\n"));
}

/** Records the output of a call that has ended, and the changes of one that has succeeded. */
export function recordResult(transcript: Transcript, call: ToolCallUpdate, output: string): void {
  const diffs = call.status === "completed" ? diffsOf(call) : [];
  for (const diff of diffs.slice(0, MAX_DIFFS)) {
    const tooLarge = `File ${JSON.stringify(diff.path)}: the change is too large to show`;
    transcript.add("diff", describeChange(diff, transcript) ?? tooLarge);
  }
  if (diffs.length > MAX_DIFFS) transcript.add("diff", `(${diffs.length - MAX_DIFFS} more changes are not shown)`);

  // The end of a command's output usually says how it went.
  const text = transcript.clean(output, Infinity);
  const half = MAX_OUTPUT_LENGTH / 2;
  const cut = `${keepStart(text, half)}\n… (cut from ${text.length} characters)\n${keepEnd(text, half)}`;
  transcript.add("result", text.length > MAX_OUTPUT_LENGTH ? cut : text);
}

/** The output in the update that ends a call. The text of earlier updates describes the call instead. */
export function outputOf(update: ToolCallUpdate): string {
  const { rawOutput } = update;
  const given = [rawOutput, at(rawOutput, "formatted_output"), at(rawOutput, "output"), textsOf(update).join("\n")];
  return given.find((text): text is string => typeof text === "string" && text !== "") ?? "";
}

/** Codex streams a command's output in this field. */
export function streamedOutputOf(update: ToolCallUpdate): string {
  const data = at(update, "_meta", "terminal_output_delta", "data") ?? at(update, "_meta", "terminal_output", "data");
  return typeof data === "string" ? data : "";
}
