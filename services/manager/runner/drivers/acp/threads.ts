/** Opens a conversation for each thread, closes those that are idle, and reopens them when they are needed. */
import type { ThreadState } from "../../store.ts";
import { THREAD_LIMITS, maxConcurrentTurns, recallThread, threadsWithParents } from "../../inbox/threads.ts";
import type { AcpProgram } from "./program.ts";
import { type AcpConversation, driveConversation } from "./prompts.ts";
import type { HeldConversation } from "../driver.ts";

type OpenThread = {
  readonly memory: ThreadState;
  readonly conversation: AcpConversation;
  sessionId?: string;
  isInUse: boolean;
  idleTimer?: NodeJS.Timeout;
};

export class ThreadConversations {
  readonly #program: AcpProgram;
  readonly #mainSessionId: string;
  readonly #onClosed: (thread: string) => void;
  /** The least recently used comes first. */
  readonly #open = new Map<string, OpenThread>();
  readonly #closing = new Map<string, Promise<void>>();

  constructor(program: AcpProgram, mainSessionId: string, onClosed: (thread: string) => void) {
    this.#program = program;
    this.#mainSessionId = mainSessionId;
    this.#onClosed = onClosed;
  }

  withSession(sessionId: unknown): AcpConversation | undefined {
    if (sessionId === undefined) return undefined;
    return [...this.#open.values()].find(({ conversation }) => conversation.sessionId() === sessionId)?.conversation;
  }

  /** The conversation is opened by its first prompt. */
  use(thread: string): HeldConversation {
    const memory = recallThread(this.#program.store, thread, this.#open.get(thread)?.memory);
    const entry = this.#open.get(thread) ?? this.#create(memory);
    this.#open.delete(thread);
    this.#open.set(thread, entry);
    clearTimeout(entry.idleTimer);
    entry.isInUse = true;
    this.#closeExcess();
    return { driver: entry.conversation.driver, release: () => this.#release(entry) };
  }

  closeIfIdle(thread: string): void {
    const entry = this.#open.get(thread);
    if (entry?.isInUse === false) this.#close(entry);
  }

  #create(memory: ThreadState): OpenThread {
    const { conversations, context, usage } = this.#program;
    const { thread } = memory;
    const open = async (earlier?: string): Promise<string> => {
      const sessionId = await conversations.open(memory, earlier, thread);
      const isInUse = [...this.#open.values()].some((other) => other !== entry && other.sessionId === sessionId);
      if (isInUse || sessionId === this.#mainSessionId) {
        throw new Error("its program gives two conversations the same session id, so it cannot keep threads apart");
      }
      return (entry.sessionId = sessionId);
    };
    const first = async (): Promise<string> => {
      await this.#closing.get(thread);
      const { conversation: stored, cost } = memory;
      if (!conversations.offersReopening || stored?.preset !== context.command.preset) return open();
      if (cost !== undefined) usage.reopening(stored.sessionId, cost);
      return open(stored.sessionId);
    };
    const conversation = driveConversation(this.#program, { thread, memory, first, open });
    const entry: OpenThread = { memory, conversation, isInUse: false };
    return entry;
  }

  #release(entry: OpenThread): void {
    const { conversations, context } = this.#program;
    entry.isInUse = false;
    if (!conversations.offersReopening) return;
    entry.idleTimer = setTimeout(
      () => (entry.conversation.worksInBackground() ? this.#release(entry) : this.#close(entry)),
      context.timings.threadIdleMs,
    );
  }

  #closeExcess(): void {
    const { conversations, context, store } = this.#program;
    const limit = conversations.offersReopening
      ? Math.max(THREAD_LIMITS.open, maxConcurrentTurns(context))
      : THREAD_LIMITS.openIfNotReopenable;
    if (this.#open.size <= limit) return;
    const mustStay = conversations.offersReopening ? new Set() : threadsWithParents(store.state);
    const counted = [...this.#open.values()].filter(({ memory }) => !mustStay.has(memory.thread));
    const idle = counted.filter(({ isInUse, conversation }) => !isInUse && !conversation.worksInBackground());
    for (const entry of idle.slice(0, Math.max(0, counted.length - limit))) this.#close(entry);
  }

  #close(entry: OpenThread): void {
    const { conversations, usage, store } = this.#program;
    const { thread, conversation } = entry.memory;
    clearTimeout(entry.idleTimer);
    this.#open.delete(thread);
    // Without a prompt, it was never opened.
    if (entry.sessionId === undefined || conversation === undefined) return;
    entry.memory.cost = usage.closed(conversation.sessionId);
    store.saveSoon();
    const closed = conversations.close(conversation.sessionId).then(() => {
      this.#closing.delete(thread);
      this.#onClosed(thread);
    });
    this.#closing.set(thread, closed);
  }
}
