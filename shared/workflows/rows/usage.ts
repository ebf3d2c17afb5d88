/** The rows of the workflow bucket that hold the tokens and cost of a run's steps and agents. */
import { z } from "zod";
import { Usage } from "../../agents/contract/usage.ts";
import { digestHex, digestOf } from "../../core/contract/canonical.ts";
import { idToken } from "./records.ts";

export const usageKey = {
  agents: (runId: string) => `data.${idToken(runId)}.usage`,
  step: (runId: string, stepKey: string) => `data.${idToken(runId)}.usage.${digestHex(digestOf(stepKey)).slice(0, 32)}`,
} as const;

/** The entries are a run's agents by name, or a step's attempts by request id. */
export const UsageRow = z.object({ entries: z.record(z.string(), Usage) });
export type UsageRow = z.infer<typeof UsageRow>;
