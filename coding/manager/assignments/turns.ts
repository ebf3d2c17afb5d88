/**
 * The turns of a run that can move. A conversation stays on its manager's disk, so an agent that replaces another is
 * told what that one was asked.
 *
 * Invariant: the files that a turn has written are in the store before the run gets its result.
 */
import { keepEnd, keepStart } from "../../../shared/core/contract/shorten.ts";
import type { Found } from "../../../services/manager/host-api.ts";
import type { TaskRouting } from "../routing/context.ts";
import type { Assignment, PromptsRow } from "./rows.ts";

/** For the first prompt, which has the task, and again for all later ones together. */
const MAX_STORED_CHARACTERS = 30_000;
/** The limit of `TurnArgs.prompt`. */
const MAX_PROMPT_CHARACTERS = 131_072;
const OMITTED = "\n[Some text is omitted.]\n";
const INTRODUCTION =
  "You replace an agent whose machine was lost. The files that it wrote in its finished turns are in your directory. " +
  "Its earlier requests follow, oldest first. They say what the work is about, but answer only the request above.";

type Turn = { readonly turnId: string; readonly prompt: string; readonly writesFiles: boolean };

/** `send` gives the agent a prompt. Like it, this returns `undefined` if it must be called again. */
export async function takeStoredTurn<T>(
  { state: { assignments }, fleet }: TaskRouting,
  { group, location: { manager, token } }: Assignment,
  { agentId, info, turnId, prompt, writesFiles }: Found & Turn,
  send: (prompt: string) => Promise<T | undefined>,
): Promise<T | undefined> {
  if (info.manager !== manager) return send(prompt);
  const earlier = await assignments.prompts(group, info.name);
  const isReplacement = earlier !== undefined && earlier.agentId !== agentId;
  const result = await send(isReplacement ? withEarlierPrompts(prompt, earlier) : prompt);
  if (result === undefined) return undefined;
  if (writesFiles && !(await fleet.call(manager, "saveTurn", { agentId, turnId, group, token }))) return undefined;
  await assignments.updatePrompts(group, info.name, (row) => {
    const taken = { v: 1, agentId, turnId } as const;
    if (row === undefined) return { ...taken, first: keepStart(prompt, MAX_STORED_CHARACTERS, OMITTED), later: "" };
    if (row.turnId === turnId) return { ...row, ...taken };
    return { ...row, ...taken, later: keepEnd(`${row.later}\n\n---\n${prompt}`, MAX_STORED_CHARACTERS, OMITTED) };
  });
  return result;
}

function withEarlierPrompts(prompt: string, { first, later }: PromptsRow): string {
  const reminder = `\n\n${INTRODUCTION}\n\n---\n${first}${later}`;
  // A request between managers is limited in bytes, and most characters have at most three.
  const room = (MAX_PROMPT_CHARACTERS - Buffer.byteLength(prompt) - OMITTED.length) / (isAscii(reminder) ? 1 : 3);
  return room > 0 ? prompt + keepStart(reminder, room, OMITTED) : prompt;
}

const isAscii = (text: string): boolean => Buffer.byteLength(text) === text.length;
