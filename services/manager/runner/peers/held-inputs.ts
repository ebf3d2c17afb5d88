/** Tells people that messages wait because their exchange looks like a loop. See `exchanges.ts`. */
import type { TurnContext } from "../turns/context.ts";

const MAX_NAMED = 5;

/** Returns why they wait, and when the first may go on. */
export function reportHeldInputs(
  context: TurnContext,
): { readonly reason: string; readonly until: number } | undefined {
  const { queue, exchanges, status, store, transcript, session } = context;
  const held = queue.all().flatMap((input) => {
    const count = input.kind === "quiet-post" ? undefined : exchanges.holdOf(input);
    return count === undefined ? [] : [{ input, count }];
  });
  if (held.length === 0) return undefined;
  const until = Math.min(...held.map(({ count }) => count.until));
  const senders = [...new Set(held.map(({ input }) => input.from.replace(`${session.me.principal.owner}.`, "")))];
  const reason =
    `possible loop: after ${exchanges.maxTurns} turns of messages without work (maxExchangeTurns), ` +
    `those from ${senders.slice(0, MAX_NAMED).join(", ")} wait until ${new Date(until).toISOString().slice(0, 16)}Z, ` +
    `a person's message, or cotal agent resume ${session.me.name}`;
  for (const { input, count } of held) {
    if (input.kind === "role-request") queue.adopt(input);
    if (count.isReported === true) continue;
    count.isReported = true;
    store.saveSoon();
    status.count("loop");
    transcript.add("runner", `Paused an exchange, as a ${reason}`);
  }
  return { reason, until };
}
