/** The names under which `cotal do` stores copies of personas for its runs. */
export const DO_COPY = /^do-(coder|reviewer|fallback)-[0-9a-f]{8}$/;

/** What to call a persona in text for people, who know such a copy only by its job. */
export const personaLabel = (name: string): string => name.replace(DO_COPY, "$1");
