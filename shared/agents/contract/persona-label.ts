/** The names under which `cotal do` stores copies of personas for its runs. */
export const DO_COPY = /^do-(coder|reviewer|planner|fallback)-[0-9a-f]{8}$/;

/** What to call a persona in text for people, who know such a copy only by its job. */
export const personaLabel = (name: string): string => name.replace(DO_COPY, "$1");

const withoutSuffix = (name: string): string => name.replace(/(?<=.)_[0-9a-f]{10}$/, "");

/** Omits the generated end of the name of a run's agent, unless one of `others` would then look the same. */
export function agentLabel(name: string, others: readonly string[] = []): string {
  const label = withoutSuffix(name);
  return others.some((other) => other !== name && withoutSuffix(other) === label) ? name : label;
}

/** Starts the name of a copy that `cotal team up` stores only to have it checked. Listings leave such copies out. */
export const CANDIDATE_PREFIX = "_candidate_";
