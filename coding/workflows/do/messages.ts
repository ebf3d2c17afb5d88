/**
 * Reads what the user sends while a task runs: messages for the coder, and interruptions. They are signals of the topic
 * `messages`, so they survive any crash. `coding/cli/progress/client.ts` sends them.
 *
 * Invariants
 * 1. A message is in every prompt of the coder until a turn has ended that had it.
 * 2. A change is not offered for approval or landed while a message is unread, unless the user chooses "land anyway".
 *
 * `cotal.receive` would wait if there is no signal. So the workflow first sends an empty signal itself, whose index says
 * how many came before it. The first of these also tells clients that this workflow takes messages.
 */
import { startOf } from "../lib/text.ts";
import { type Job, type Message, type RoundStart, type Setback, type Work, setbackForUser } from "./job.ts";
import { messagePrompt, noteText, withMessages, withUnfinished } from "./prompts.ts";

type Signal = Partial<Message> & { readonly interrupt?: boolean };

const TOPIC = "messages";
const MAX_UNFINISHED_LENGTH = 20_000;

async function countSignals(): Promise<number> {
  return (await cotal.signal(TOPIC, null, { name: "check-messages" })).index;
}

/** Call first, and once. Its signal has the index 0. */
export async function acceptMessages(): Promise<void> {
  await countSignals();
}

/** Adds the new signals to the inbox, and the messages to what the reviewer is told, without waiting for more. */
async function readSignals({ inbox, decisions }: Job): Promise<void> {
  const count = await countSignals();
  for (let index = inbox.nextIndex; index < count; index += 1) {
    const signal = await cotal.receive(TOPIC, index, { name: "user-message" });
    const { id, text, interrupt } = (signal.value ?? {}) as Signal;
    if (interrupt === true) inbox.isInterrupted = true;
    if (typeof id !== "string" || typeof text !== "string") continue;
    decisions.push(noteText(text));
    if (!inbox.steered.includes(id)) inbox.unread.push({ id, text });
  }
  inbox.nextIndex = count + 1;
}

/** Gives the coder a note in its next turn, for an answer that starts no round by itself. */
export function queueNote({ inbox, decisions }: Job, note: string | null): void {
  if (note === null) return;
  log("The coder gets your note in its next turn.");
  decisions.push(noteText(note));
  inbox.unread.push({ id: "note", text: note });
}

/** Has `takeTurn` prompt the coder with its unread messages. A turn that the user interrupts ends as blocked. */
export async function turnWithMessages(
  job: Job,
  prompt: string,
  takeTurn: (prompt: string) => Promise<Work>,
): Promise<Work> {
  const { inbox } = job;
  await readSignals(job);
  const request = withUnfinished(prompt, inbox.unfinished);
  const unread = inbox.unread.map(({ text }) => text);
  try {
    const work = await takeTurn(withMessages(request, unread));
    inbox.unread = [];
    inbox.unfinished = "";
    return work;
  } catch (error) {
    await readSignals(job);
    if (!inbox.isInterrupted) throw error;
    inbox.unfinished = startOf(request, MAX_UNFINISHED_LENGTH);
    return { status: "blocked", note: "The turn was interrupted." };
  }
}

/** Returns what must happen before the task goes on, if the user has interrupted it or sent a message. */
export async function heedUser(job: Job): Promise<RoundStart | Setback | undefined> {
  const { task, inbox } = job;
  await readSignals(job);
  if (inbox.isInterrupted) {
    inbox.isInterrupted = false;
    return setbackForUser("the coder's work was interrupted", "", null);
  }
  if (inbox.unread.length === 0) return undefined;
  log("Back to the coder, because you sent a message.");
  job.roundsLeft = task.maxRounds;
  return { kind: "code", prompt: messagePrompt(task) };
}
