/**
 * Decides which conversation an input belongs to, under `conversations: per-thread`.
 *
 * Within the runner, a thread is a digest of a sender and its request's `conversation`, or else its `contextId`.
 * Channel posts have no thread, and go to the main conversation,
 * because their senders read each other's text anyway.
 */
import { createHash, randomUUID } from "node:crypto";
import { type Persona, hasThreads } from "../../../../shared/agents/files/persona.ts";
import type { InboxItem } from "../../../../shared/messaging/client/inbox/item.ts";
import { termsOf } from "../../../../shared/requests/client/work.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import type { AgentCommand, RunnerInput } from "../control/protocol.ts";
import { answeredId, chosenContext } from "../work/replies.ts";
import { type Exchange, type Store, type StoredState, type ThreadState, pushBounded } from "../store.ts";

export const THREAD_LIMITS = {
  /** Open conversations, unless `maxConcurrentTurns` is higher. Some programs start a process for each. */
  open: 8,
  /** Closing a conversation of such a program loses it. */
  openIfNotReopenable: 256,
  /** Conversations that can be reopened. */
  remembered: 1000,
} as const;

const MAX_SENT_MESSAGES = 512;
/** A server is built for several requests at once. */
const A2A_TURNS = 16;

/** OpenCode starts one tool server for all its conversations, so a tool call does not show which one makes it. */
export const sharesToolServer = ({ preset }: AgentCommand): boolean => preset === "opencode";

export const maxConcurrentTurns = ({ launch: { persona }, command }: RunnerInput): number =>
  hasThreads(persona) && !sharesToolServer(command) ? (persona.maxConcurrentTurns ?? (command.a2a ? A2A_TURNS : 1)) : 1;

/** A run's agent ends with the run, and with it the conversations that it has. */
export const takesRoleRequests = ({ launch, session }: RunnerInput & { readonly session: Session }): boolean =>
  session.me.role !== undefined && !(hasThreads(launch.persona) && launch.belongsToRun === true);

export function threadOf(persona: Persona, sender: string, contextId = ""): string | undefined {
  return hasThreads(persona) ? threadKeyOf(sender, contextId) : undefined;
}

export function threadKeyOf(sender: string, contextId: string): string {
  return createHash("sha256")
    .update(JSON.stringify([sender, contextId]))
    .digest("hex")
    .slice(0, 32);
}

export function threadOfMessage(
  { launch, store }: RunnerInput & { readonly store: Store },
  item: InboxItem,
  exchange: Exchange | undefined,
): string | undefined {
  if (!hasThreads(launch.persona)) return undefined;
  const answered = item.kind === "ask" ? undefined : answeredId(item);
  const question = store.state.sentFrom?.find(([id]) => id === answered);
  if (question !== undefined) return question[1] ?? undefined;
  if (item.kind === "chat") return undefined;
  const context = chosenContext(item, exchange) ?? (item.contextId === undefined ? undefined : exchange?.id);
  return threadOf(launch.persona, item.from.id, termsOf(item)?.conversation ?? context);
}

/** Notes the conversation from which the agent has sent a message. */
export function rememberThread(store: Store, messageId: string, thread: string | undefined): void {
  pushBounded((store.state.sentFrom ??= []), Object.freeze([messageId, thread ?? null] as const), MAX_SENT_MESSAGES);
  store.saveSoon();
}

/** The changeable state of which a stored entry is a copy. */
const originals = new WeakMap<Readonly<ThreadState>, ThreadState>();

/** Each change replaces the thread's stored entry, unless that has been removed. A save thus need not look into 1,000 entries. */
function changeableThread(store: Store, stored: Readonly<ThreadState>): ThreadState {
  const memory: ThreadState = new Proxy(
    { ...stored },
    {
      set: (fields, name, value) => {
        Reflect.set(fields, name, value);
        const threads = store.state.threads ?? [];
        const index = threads.findLastIndex((each) => originals.get(each) === memory);
        if (index !== -1) threads[index] = entryOf(memory);
        return true;
      },
    },
  );
  return memory;
}

function entryOf(memory: ThreadState): Readonly<ThreadState> {
  const entry = Object.freeze({ ...memory });
  originals.set(entry, memory);
  return entry;
}

/** Returns a thread's state, and marks it as the most recently used. `inUse` is the state of an open conversation. */
export function recallThread(store: Store, thread: string, inUse?: ThreadState): ThreadState {
  const threads = (store.state.threads ??= []);
  const index = threads.findLastIndex((each) => each.thread === thread);
  const [stored] = index === -1 ? [] : threads.splice(index, 1);
  const memory = inUse ?? (stored && originals.get(stored)) ?? changeableThread(store, stored ?? { thread });
  threads.push(entryOf(memory));
  if (threads.length <= THREAD_LIMITS.remembered) return memory;
  const waiting = threadsWithParents(store.state);
  const forgettable = threads.filter((each) => !waiting.has(each.thread));
  const forgotten = new Set(forgettable.slice(0, -THREAD_LIMITS.remembered));
  store.state.threads = threads.filter((each) => !forgotten.has(each));
  return memory;
}

/** Their conversations do not count against `THREAD_LIMITS`, because work that waits for a peer fails without its own. */
export const threadsWithParents = ({ parents }: StoredState): ReadonlySet<string | undefined> =>
  new Set(parents.map(({ thread }) => thread));

/** Call when a turn has ended. Returns the id by which the delivery service notices that a thread's conversation has changed. */
export function noteConversation(store: Store, thread: string | undefined, isNew: boolean): string {
  const memory = thread === undefined ? store.state : recallThread(store, thread);
  if (isNew || memory.conversationId === undefined) memory.conversationId = randomUUID();
  return memory.conversationId;
}
