/**
 * Decides whether a hook may start a turn, so that hooks cannot loop.
 *
 * Invariants
 * 1. In one session of a client, a message wakes the model at most once, and continues a turn at most once.
 * 2. A sender other than a person starts at most `MAX_STREAK` turns in a row. The user's prompt, or a quiet period,
 *    resets the count. A message that this limit has passed over never starts a turn, so an exchange of agents ends.
 * 3. Hooks run concurrently, so each appends its claim to the session's log and then reads the log back. The order of
 *    the lines decides. A hook that dies after its claim loses a reminder, but no message.
 */
import { randomUUID } from "node:crypto";
import { appendFileSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { z } from "zod";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { readIfThere, tryListFolder } from "../../../shared/core/files.ts";
import type { Unread } from "../unread.ts";
import { OWN_ACTOR } from "../../../shared/local/sign-in/sign-in.ts";
import { createHookDirectory, shortHash } from "./files.ts";

export const MAX_STREAK = 20;
export const QUIET_MS = 30 * 60_000;
const KEEP_MS = 30 * 86_400_000;

const Entry = z.object({
  id: z.string(),
  at: z.number(),
  /** `prompt` is the user's. */
  event: z.enum(["prompt", "stop", "wake"]),
  messages: z.array(z.object({ key: z.string(), from: z.string().default("") })),
});
type Entry = z.infer<typeof Entry>;

/** `last` means that a sender has reached the limit. */
export type Reminder = "none" | "due" | "last";

export const sessionLog = (directory: string, session: string): string => join(directory, `${shortHash(session)}.log`);

export function recordPrompt(log: string): void {
  append(log, { id: "", at: Date.now(), event: "prompt", messages: [] });
}

/** Whether a claim to wake the model could succeed. */
export function hasNewMessage(log: string, unread: readonly Unread[]): boolean {
  if (unread.length === 0) return false;
  const { isNew } = replay(log, "");
  return unread.some(({ key }) => isNew("wake", key));
}

export function claimReminder(
  log: string,
  event: "stop" | "wake",
  unread: readonly Unread[],
  at = Date.now(),
): Reminder {
  if (unread.length === 0) return "none";
  const id = randomUUID();
  const { isNew } = replay(log, id);
  const messages = unread.filter(({ key }) => isNew(event, key)).map(({ key, from = "" }) => ({ key, from }));
  if (messages.length === 0) return "none";
  append(log, { id, at, event, messages });
  return replay(log, id).reminder;
}

/** Applies the log in order. `reminder` is the outcome of the entry with this id. */
function replay(log: string, id: string) {
  const seen = new Set<string>();
  const finished = new Set<string>();
  const streaks = new Map<string, { turns: number; at: number }>();
  const isNew = (event: Entry["event"], key: string): boolean => !(event === "wake" ? seen : finished).has(key);
  const countTurn = (sender: string, at: number): void => {
    const streak = streaks.get(sender);
    streaks.set(sender, { turns: streak === undefined || at - streak.at >= QUIET_MS ? 1 : streak.turns + 1, at });
  };
  const turnsOf = (sender: string): number =>
    sender.endsWith(`.${OWN_ACTOR}`) ? 0 : (streaks.get(sender)?.turns ?? 0);
  let reminder: Reminder = "none";
  for (const { event, at, ...entry } of readEntries(log)) {
    if (event === "prompt") streaks.clear();
    const messages = entry.messages.filter(({ key }) => isNew(event, key));
    const senders = new Set(messages.filter(({ key }) => !seen.has(key)).map(({ from }) => from));
    for (const sender of senders) countTurn(sender, at);
    for (const { key, from } of messages) {
      seen.add(key);
      if (event === "stop" || turnsOf(from) > MAX_STREAK) finished.add(key);
    }
    const turns = messages.map(({ from }) => turnsOf(from)).filter((count) => count <= MAX_STREAK);
    if (entry.id === id && turns.length > 0) reminder = turns.includes(MAX_STREAK) ? "last" : "due";
  }
  return { isNew, reminder };
}

function readEntries(log: string): Entry[] {
  const lines = (readIfThere(log) ?? "").split("\n").filter(Boolean);
  return lines.flatMap((line) => Entry.safeParse(parseJson(line)).data ?? []);
}

function append(log: string, entry: Entry): void {
  createHookDirectory(dirname(log));
  // The line break comes first, so that an interrupted write cannot damage the next line.
  appendFileSync(log, `\n${JSON.stringify(entry)}`, { mode: 0o600 });
}

/** Removes the files of old sessions. Returns when a hook last wrote to one. */
export function sweepLogs(directory: string): number | undefined {
  let latest: number | undefined;
  for (const name of tryListFolder(directory).filter((file) => /\.(?:log|waiter)$/.test(file))) {
    const at = statSync(join(directory, name), { throwIfNoEntry: false })?.mtimeMs ?? 0;
    if (Date.now() - at > KEEP_MS) rmSync(join(directory, name), { force: true });
    else latest = Math.max(latest ?? 0, at);
  }
  return latest;
}
