/** Describes the state of a budget to people. The web console uses it too, so it imports no schema. */
import { personaLabel } from "../../agents/contract/persona-label.ts";
import type { BudgetStatus, Measure, Uncounted } from "./budget.ts";

export function formatAmount(measure: Measure, value: number, unit = ""): string {
  if (measure === "tokens") return `${value.toLocaleString("en-US")} tokens`;
  if (measure === "cost")
    return `${value.toLocaleString("en-US", { minimumFractionDigits: 2, maximumFractionDigits: value < 1 ? 6 : 2 })} ${unit}`;
  const seconds = value < 60_000 ? Math.round(value / 100) / 10 : Math.round(value / 1000);
  const parts = Object.entries({ h: Math.floor(seconds / 3600), m: Math.floor(seconds / 60) % 60, s: seconds % 60 });
  return parts.flatMap(([name, count]) => (count > 0 ? `${count}${name}` : [])).join(" ") || "0s";
}

export const describeSpent = ({ measure, spent, limit, currency: unit }: BudgetStatus["limits"][number]): string =>
  `${formatAmount(measure, spent, unit)} of ${formatAmount(measure, limit, unit)}`;

const PROGRAM_NAMES: Readonly<Record<string, string>> = {
  claude: "Claude Code",
  codex: "Codex",
  gemini: "Gemini CLI",
  opencode: "OpenCode",
  qwen: "Qwen Code",
};

/** Returns undefined for a preset that is no vendor's program, such as `scripted`. */
export const programName = (preset: string): string | undefined => PROGRAM_NAMES[preset];

/** The `agent` of an `Uncounted` that stands for whoever works on a run's requests to one recipient. */
export const REQUESTED_AGENTS = "request";

function describeAgents({ persona, agent = "" }: Uncounted): string {
  if (agent === REQUESTED_AGENTS) return `An agent that works on requests to ${persona}`;
  const [program, label] = [PROGRAM_NAMES[agent], personaLabel(persona)];
  return program === undefined ? `The persona ${label}` : label === agent ? program : `${program} (${label})`;
}

export function describeUncounted(uncounted: Uncounted, unit = ""): string {
  const what = uncounted.measure === "cost" ? `cost in ${unit}` : "tokens";
  return `${describeAgents(uncounted)} does not report its ${what}, so that limit cannot stop it.`;
}

/** Suggests a limit for personas that none of a budget's limits can stop. */
export const suggestLimit = (uncounted: readonly Uncounted[]): string =>
  uncounted.some(({ measure, agent }) => measure === "tokens" || agent === "terminal")
    ? "To limit it, start the run with a time limit too, such as --budget 30m."
    : 'To limit it, start the run with a token limit too, such as --budget "2M tokens".';

export const budgetWarnings = ({ limits, uncounted }: BudgetStatus): string[] =>
  uncounted.map((each) => describeUncounted(each, limits.find(({ measure }) => measure === "cost")?.currency));
