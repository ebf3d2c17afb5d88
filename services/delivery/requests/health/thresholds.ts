/** The times after which requests are reported, as the operator has set them. */
import { z } from "zod";
import { ROLE_TOKEN } from "../../../../shared/core/contract/grammar.ts";
import { list } from "../../../../shared/daemon/process/settings.ts";
import type { HealthSubject } from "../../../../shared/requests/contract/health.ts";

/** `name` is a role's or a publication's. The entry without one covers all other recipients. */
export type AnswerThreshold = { readonly name: string | undefined; readonly ms: number };

export type HealthThresholds = {
  /** A request that has waited this long for an agent is stuck. */
  readonly stuckMs: number;
  readonly answers: readonly AnswerThreshold[];
};

const MAX_SECONDS = 7 * 86_400;
const ENTRY = /^(?:(?<name>[^=]+)=)?(?<seconds>\d{1,6})$/;

/** Parses a setting such as `120,triage=10`. */
export const AnswerThresholds: z.ZodType<readonly AnswerThreshold[]> = list.transform((entries, context) => {
  const thresholds = entries.flatMap((entry) => parseEntry(entry) ?? []);
  if (new Set(thresholds.map(({ name }) => name)).size === entries.length) return thresholds;
  const message = `expected SECONDS or NAME=SECONDS in each entry, with 1 to ${MAX_SECONDS} seconds, and no name twice`;
  context.addIssue({ code: "custom", message });
  return z.NEVER;
});

function parseEntry(entry: string): AnswerThreshold | undefined {
  const { name, seconds } = ENTRY.exec(entry)?.groups ?? {};
  const isValid =
    Number(seconds) >= 1 && Number(seconds) <= MAX_SECONDS && (name === undefined || ROLE_TOKEN.test(name));
  return isValid ? { name, ms: Number(seconds) * 1000 } : undefined;
}

export function answerThresholdMs({ answers }: HealthThresholds, subject: HealthSubject): number | undefined {
  return (answers.find(({ name }) => name === subject.name) ?? answers.find(({ name }) => name === undefined))?.ms;
}
