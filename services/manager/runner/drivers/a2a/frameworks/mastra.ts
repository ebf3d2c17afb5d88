/**
 * Adapts to Mastra, which suspends a run for a tool call, and takes the task's next message as the decision. A tool can
 * require approval, or suspend itself with a schema for the answer.
 */
import { z } from "zod";
import { dataIn, dataPart } from "../wire/parts.ts";
import { parseJson } from "../../../../../../shared/core/contract/json.ts";
import type { Framework, Interruption, WaitingTask } from "./framework.ts";

const ResumeSchema = z.preprocess(
  (schema) => (typeof schema === "string" ? parseJson(schema) : schema),
  z.object({ properties: z.record(z.string(), z.object({ type: z.unknown() })) }),
);
const Suspension = z.object({
  suspendPayload: z.object({
    toolCallId: z.string(),
    toolName: z.string().default(""),
    args: z.unknown().optional(),
    /** What a tool has passed to `suspend`. */
    suspendPayload: z.unknown().optional(),
  }),
  resumeSchema: z.unknown().optional(),
});
const APPROVAL_FIELD = /approv|confirm|allow|accept|proceed/i;

export const mastra: Framework = { interruptionOf };

function interruptionOf({ message }: WaitingTask): Interruption | undefined {
  const [suspension] = dataIn(message?.parts).flatMap((data) => Suspension.safeParse(data).data ?? []);
  if (suspension === undefined) return undefined;
  const { toolCallId: id, toolName: tool, args: input, suspendPayload: reason } = suspension.suspendPayload;
  const fields = reason === undefined ? ["approved"] : approvalFields(suspension.resumeSchema);
  if (fields.length === 0) return undefined;
  return {
    kind: "confirmation",
    calls: [{ id, tool, input, hint: reason === undefined ? undefined : JSON.stringify(reason) }],
    decide: ([approved]) => [dataPart(Object.fromEntries(fields.map((name) => [name, approved === true])))],
  };
}

function approvalFields(resumeSchema: unknown): string[] {
  return Object.entries(ResumeSchema.safeParse(resumeSchema).data?.properties ?? {})
    .filter(([name, { type }]) => APPROVAL_FIELD.test(name) && [type].flat().includes("boolean"))
    .map(([name]) => name);
}
