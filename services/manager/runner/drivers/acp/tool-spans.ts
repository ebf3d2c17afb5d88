/** The spans of the tool calls that an ACP program announces during one prompt. */
import type { ToolCallUpdate } from "@agentclientprotocol/sdk";
import { at } from "../../../../../shared/agents/programs/presets/preset.ts";
import type { TraceContext } from "../../../../../shared/endpoints/contract/wire/envelope.ts";
import { mcpToolOf } from "../../permissions/tool-call.ts";
import { type OpenSpan, beginSpan } from "../../tracing/span.ts";
import { type EndedCall, endToolSpan } from "../../tracing/tool-span.ts";
import type { Transcript } from "../../transcript.ts";

type OpenCall = { readonly span: OpenSpan; readonly call: ToolCallUpdate; readonly tool: string | undefined };

export class ToolSpans {
  readonly #transcript: Transcript;
  readonly #trace: TraceContext;
  readonly #open = new Map<string, OpenCall>();

  constructor(transcript: Transcript, trace: TraceContext) {
    this.#transcript = transcript;
    this.#trace = trace;
  }

  /** Call for each update, with the fields of the earlier ones. */
  note(call: ToolCallUpdate): void {
    const known = this.#open.get(call.toolCallId);
    const span = known?.span ?? beginSpan(this.#trace);
    if (span !== undefined) this.#open.set(call.toolCallId, { span, call, tool: known?.tool ?? toolNameOf(call) });
  }

  end(id: string, outcome: EndedCall["outcome"], output: string): void {
    const open = this.#open.get(id);
    if (open === undefined) return;
    this.#open.delete(id);
    const { span, call, tool = call.kind ?? undefined } = open;
    const input = JSON.stringify(this.#transcript.redactValue(call.rawInput)) ?? "";
    endToolSpan(span, this.#transcript, { id, tool, outcome, input, output });
  }

  /** Ends those that the program has left open, as after a cancellation. */
  endAll(): void {
    for (const id of this.#open.keys()) this.end(id, "unknown", "");
  }
}

/** A call's title is never used, because it has the model's commands and paths. */
function toolNameOf(call: ToolCallUpdate): string | undefined {
  const meta = at(call, "_meta");
  const names = [mcpToolOf(call)?.tool, call.name, at(meta, "toolName"), at(meta, "claudeCode", "toolName")];
  return names.find((name) => typeof name === "string");
}
