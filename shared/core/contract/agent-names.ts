/** An agent is an actor, and actor names cannot contain the `-` that persona names can. People type either name. */

export const defaultAgentName = (persona: string): string => persona.replaceAll("-", "_");

/** Ignores case. `code-reviewer` also names `code_reviewer`. */
export function namesPeer(typed: string, name: string): boolean {
  const lower = typed.toLowerCase();
  return [lower, defaultAgentName(lower)].includes(name.toLowerCase());
}

export const isMentioned = (mentions: readonly string[], name: string): boolean =>
  mentions.some((mention) => namesPeer(mention, name));
