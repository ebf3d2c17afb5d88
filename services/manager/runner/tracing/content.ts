/** Prompts, answers and tool calls in the form of OpenTelemetry's conventions, without the agent's secrets. */
import type { Transcript } from "../transcript.ts";

export type MessagePart =
  | { readonly type: "text" | "reasoning"; readonly content: string }
  | { readonly type: "tool_call"; readonly id: string; readonly name: string; readonly arguments: string }
  | { readonly type: "tool_call_response"; readonly id: string | undefined; readonly response: string };

export type Message = {
  readonly role: "user" | "assistant" | "tool";
  readonly parts: readonly MessagePart[];
  readonly finish_reason?: "stop" | "tool_call" | "error";
};

export const textMessage = (role: Message["role"], content: string): Message => ({
  role,
  parts: [{ type: "text", content }],
});

/** A long text is cut as in the transcript, which says so. */
export const contentJson = (transcript: Transcript, content: readonly (Message | MessagePart)[]): string =>
  JSON.stringify(content, (_key, value: unknown) => (typeof value === "string" ? transcript.clean(value) : value));
