/** What clients need to know about the workflow of `cotal do --plan`. The web console uses it too, so it imports nothing. */

export const PLAN_WORKFLOW = "do-plan.js";

/** The first line of `text` is the title. `after` lists the tasks that must land first. */
export type PlanTask = { id: string; text: string; check: string; after: string[] };

/** A signal for the plan's topic `events`. It is applied whole, or refused. */
export type PlanEdit = Partial<
  Record<"add" | "change", PlanTask[] | undefined> & Record<"retry" | "drop" | "accept", string[] | undefined>
>;

export const titleOf = ({ text }: Pick<PlanTask, "text">): string => text.split("\n", 1)[0] ?? "";

/** Returns the first number from `start` that is not an id yet. */
export function freeId(ids: readonly (string | undefined)[], start = ids.length + 1): string {
  return ids.includes(String(start)) ? freeId(ids, start + 1) : String(start);
}

/** Reads a list of ids such as `api, #12 and docs`. */
export const parseIds = (text: string): string[] =>
  /^\s*(?:none|nothing|-)\.?\s*$/i.test(text)
    ? []
    : text
        .split(/[\s,;]+/)
        .map((word) => word.replace(/^[#`]+|[.`]$/g, ""))
        .filter((word) => word !== "" && word !== "and");
