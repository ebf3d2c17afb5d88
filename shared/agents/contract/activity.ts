/** Schemas of the commands that watch a running turn, and add a person's message to it. */
import { z } from "zod";
import { ID_TOKEN } from "../../core/contract/grammar.ts";
import { AgentRef } from "./manager-shapes.ts";

export const MAX_MESSAGE_LENGTH = 4000;

/** A tool call, such as `Edit src/node.ts`. */
export const ToolActivity = z.object({ title: z.string(), state: z.enum(["running", "done", "failed"]) });
export type ToolActivity = z.infer<typeof ToolActivity>;

/** The result of `Agents.activity`: the last five tool calls of the running turn, oldest first, and its latest text. */
export const AgentActivity = z.object({ calls: z.array(ToolActivity), text: z.string() });
export type AgentActivity = z.infer<typeof AgentActivity>;

/** The argument of `Agents.steer`. */
export const SteerArgs = z.strictObject({
  agent: AgentRef,
  /** The turn's result lists it under `steered` if the agent went on working after the message. */
  id: z.string().regex(ID_TOKEN),
  text: z.string().min(1).max(MAX_MESSAGE_LENGTH),
});
export type SteerArgs = z.infer<typeof SteerArgs>;

/** `isQueued` means only that the agent program has queued the message. Otherwise nothing was done with it. */
export const SteerAnswer = z.object({ isQueued: z.boolean() });
export type SteerAnswer = z.infer<typeof SteerAnswer>;
