/** The text that a hook gives the model. It contains only numbers and fixed words, and nothing that a sender chose. */
import { plural } from "../../core/output/text.ts";
import type { InboxSummary } from "./inbox.ts";
import { MAX_STREAK, type Reminder } from "./reminders.ts";

const PREFIX = "Unread in Cotal:";
const NOUNS = { dm: "direct message", mention: "mention", request: "role request", post: "channel post" };

/** For example, `2 direct messages, 1 mention`. Empty if there are none. */
export function countsText({ messages, isPartial }: InboxSummary): string {
  const counts = Object.entries(NOUNS).flatMap(([kind, noun]) => {
    const total = messages.reduce((sum, message) => sum + (message.kind === kind ? message.count : 0), 0);
    return total === 0 ? [] : plural(total, noun);
  });
  return `${isPartial && counts.length > 0 ? "at least " : ""}${counts.join(", ")}`;
}

export function noticeText(summary: InboxSummary, reminder?: Reminder): string {
  const notice = `${PREFIX} ${countsText(summary)}. Call the cotal_inbox tool to read your messages, and answer those that need it.`;
  return reminder === "last"
    ? `${notice} One peer has now started ${MAX_STREAK} of your turns in a row, so its next messages will not. Tell your user.`
    : notice;
}

/** Clients also run their prompt hooks on a prompt that a hook caused. */
export const isNotice = (prompt: string): boolean => prompt.includes(PREFIX);
