/** A run's budget: its schemas and its text form. */
import { z } from "zod";
import { durationMs } from "../../core/contract/duration.ts";
import { badRequest } from "../../core/contract/errors.ts";
import { keepStart } from "../../core/contract/shorten.ts";

const MAX_AMOUNT = 1e12;
const amount = z.number().positive().max(MAX_AMOUNT);
const currency = z.string().regex(/^[A-Z]{3}$/, "expected a currency code such as USD");

/** Limits on what a run and its child runs may use before a person is asked whether to go on. Give at least one. */
export const Budget = z
  .strictObject({
    /** Tokens, as the run's agents report them. */
    tokens: amount.int().optional(),
    /** Money, as the run's agents estimate it. Amounts in other currencies are not converted. */
    cost: z.strictObject({ amount, currency }).optional(),
    /** Milliseconds, not counting the time in which the run only waits for a person. */
    timeMs: amount.int().optional(),
  })
  .refine((budget) => Object.values(budget).some(Boolean), "expected tokens, cost or timeMs");
export type Budget = z.infer<typeof Budget>;

export const Measure = z.enum(["tokens", "cost", "timeMs"]);
export type Measure = z.infer<typeof Measure>;

/**
 * A persona whose agents do not report what a limit measures. `agent` is its preset. For a workflow's requests, `agent`
 * is `request`, and `persona` describes their recipient, such as `the role triage`.
 */
export const Uncounted = z.object({ persona: z.string(), agent: z.string().optional(), measure: Measure });
export type Uncounted = z.infer<typeof Uncounted>;

/** The state of a budget. A run shares it with its child runs and continuations. */
export const BudgetStatus = z.object({
  /** `limit` includes what approvals have added. Only `cost` has a `currency`. */
  limits: z.array(z.object({ measure: Measure, spent: z.number(), limit: z.number(), currency: currency.optional() })),
  /** Personas whose use is missing from `spent`, because their agents do not report it. */
  uncounted: z.array(Uncounted),
  /** Present while the run waits for a person to let it go on. `id` is the approval's. */
  question: z.object({ id: z.string(), prompt: z.string() }).optional(),
});
export type BudgetStatus = z.infer<typeof BudgetStatus>;

/** Gives a new run a budget. */
export type BudgetOption = {
  /** Limits, or their text form, such as `"5 USD, 2M tokens, 30m"`. A schedule gives each of its runs the whole budget. */
  readonly budget?: Budget | string | undefined;
};

export const amountOf = (budget: Budget, measure: Measure): number | undefined =>
  measure === "cost" ? budget.cost?.amount : budget[measure];

export const measuresOf = (budget: Budget): Measure[] =>
  Measure.options.filter((measure) => amountOf(budget, measure) !== undefined);

const NUMBER = String.raw`(\d+(?:\.\d+)?)`;
const TOKENS = new RegExp(`^${NUMBER} ?([km]?)[ -]?tokens?$`, "i");
const MONEY = new RegExp(`^${NUMBER} ?([a-z]{3})$`, "i");
const TIME = { pattern: new RegExp(`^${NUMBER} ?(s|m|h|d)$`) };
const MULTIPLES: Readonly<Record<string, number>> = { k: 1e3, m: 1e6 };
const EXAMPLES = 'write a limit such as 5usd, "2M tokens" or 30m (s, m, h or d), and separate several with commas';

function parseLimit(text: string): object | undefined {
  const [, count, multiple = ""] = TOKENS.exec(text) ?? [];
  if (count !== undefined) return { tokens: Math.round(Number(count) * (MULTIPLES[multiple.toLowerCase()] ?? 1)) };
  const [, sum, unit = ""] = MONEY.exec(text.replace(/^\$(.*)/, "$1 USD")) ?? [];
  // Without this check, `30min` would be money.
  if (Intl.supportedValuesOf("currency").includes(unit.toUpperCase()))
    return { cost: { amount: Number(sum), currency: unit.toUpperCase() } };
  const timeMs = durationMs(text, TIME);
  return Number.isNaN(timeMs) ? undefined : { timeMs };
}

/** Reads text such as `5 USD, 2M tokens, 30m`. Throws `bad-request`. */
export function parseBudget(text: string): Budget {
  const budget: Budget = {};
  for (const part of text.split(",").map((each) => each.trim())) {
    const limit = Budget.safeParse(parseLimit(part)).data;
    const quoted = JSON.stringify(keepStart(part, 40));
    if (limit === undefined) throw badRequest(`${quoted} is not a positive amount of money, tokens or time`, EXAMPLES);
    if (Object.keys(limit).some((measure) => measure in budget))
      throw badRequest(
        `${quoted} is the budget's second limit of its kind`,
        "give at most one each of money, tokens and time",
      );
    Object.assign(budget, limit);
  }
  return budget;
}

export function checkBudget(value: unknown): Budget {
  const { data, error } = Budget.safeParse(value);
  if (data !== undefined) return data;
  throw badRequest(
    `the budget is invalid: ${z.prettifyError(error)}`,
    "give positive limits, such as { tokens: 50000 }",
  );
}

/** Selects the budget's question in `run-answer`, in place of a step. */
export const BUDGET_STEP = "budget";
