/** Groups the user's requests into threads, and finds the direct messages that belong to those. */
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import type { DirectMessage } from "../../server/api/conversations.ts";
import type { SentRequest } from "../../server/api/own-state.ts";

/** `to` is a role, or an agent as `owner.actor`. */
export type Recipient = { readonly kind: "agent" | "role"; readonly to: string };
export type ThreadRef = Recipient & { readonly name: string };

export type Thread = ThreadRef & {
  readonly id: string;
  /** Oldest first. Some can be erased, but not all. */
  readonly requests: readonly SentRequest[];
  /** The newest that is not erased. A follow-up goes to its `status.thread`. */
  readonly latest: SentRequest;
  /** What is left of its expired requests. Direct messages are kept for longer. */
  readonly earlier: readonly DirectMessage[];
  readonly hasExpiredRequests: boolean;
};

/** The name of a thread that the console has started, or a request that was sent without one. */
const GENERATED_NAME = /^(?:[0-9a-f]{8}|req_[0-9a-f]{24})$/;
const TITLE_LENGTH = 60;

/** A repeated request must name the same thread, so the name can come from its idempotency key. */
export const newThreadName = (uuid: string = crypto.randomUUID()): string => uuid.slice(0, 8);

export const stateText = (state: string): string => (state === "needs-input" ? "needs input" : state);

export const isOpen = ({ state }: SentRequest["status"]): boolean => state === "waiting" || state === "working";

/** Whether the agent has asked a question, and the user has sent nothing since. */
export const needsInput = ({ requests }: Thread): boolean => requests.at(-1)?.status.state === "needs-input";

export const lastActiveAt = ({ latest }: Thread): number => latest.status.endedAt ?? latest.createdAt;

/**
 * Returns the threads, the most recently active first, and the direct messages that no thread shows.
 * `requests` are by id.
 */
export function groupThreads(
  requests: ReadonlyMap<string, SentRequest>,
  messages: readonly DirectMessage[],
  me: string,
): { threads: Thread[]; messages: DirectMessage[] } {
  const leftOver = messages.filter(({ requestId }) => requestId !== undefined && !requests.has(requestId));
  const leftOverByName = Map.groupBy(leftOver, ({ thread }) => thread);
  const threads: Thread[] = [];
  for (const [id, group] of groupRequests([...requests.values()])) {
    const readable = group.filter(({ isErased }) => !isErased);
    const [first, latest] = [readable[0], readable.at(-1)];
    if (first === undefined || latest === undefined) continue;
    const { to, thread: name } = first.status;
    const recipient: Recipient = "role" in to ? { kind: "role", to: to.role } : { kind: "agent", to: to.agent };
    // A thread with another recipient can have the same name.
    const agents = new Set([recipient.to, ...group.map(({ status }) => status.agent)]);
    const earlier = leftOverByName.get(name)?.filter(({ peer }) => agents.has(peer)) ?? [];
    const lacksFirst = group.some(({ firstId }) => firstId !== undefined && !requests.has(firstId));
    const hasExpiredRequests = lacksFirst || earlier.length > 0;
    threads.push({ ...recipient, name, id, requests: group, latest, earlier, hasExpiredRequests });
  }
  const shownAsEarlier = new Set(threads.flatMap(({ earlier }) => earlier));
  return {
    threads: threads.toSorted((a, b) => lastActiveAt(b) - lastActiveAt(a)),
    messages: messages.filter((message) => !shownAsEarlier.has(message) && !isPartOfRequest(message, requests, me)),
  };
}

/** The retry of a request without a thread has a thread of its own, which is shown as part of the original's. */
function groupRequests(requests: readonly SentRequest[]): Map<string, SentRequest[]> {
  const oldestFirst = requests.toSorted((a, b) => a.createdAt - b.createdAt);
  const groupOfRequest = new Map<string | undefined, string>();
  const groupOfThread = new Map<string, string>();
  return Map.groupBy(oldestFirst, ({ id, threadId, retryOf }) => {
    const group = groupOfRequest.get(retryOf) ?? groupOfThread.get(threadId) ?? threadId;
    groupOfRequest.set(id, group);
    groupOfThread.set(threadId, group);
    return group;
  });
}

/** A reply that has not become its request's result, such as a late one, stays a direct message. */
function isPartOfRequest(message: DirectMessage, requests: ReadonlyMap<string, SentRequest>, me: string): boolean {
  const request = requests.get(message.requestId ?? "");
  if (request === undefined) return false;
  return message.from === me || request.isErased || isOpen(request.status) || request.status.replyId === message.id;
}

export function findThread(threads: readonly Thread[], { kind, to, name }: ThreadRef): Thread | undefined {
  const isNamed = ({ status }: SentRequest): boolean => status.thread === name;
  return threads.find((thread) => thread.kind === kind && thread.to === to && thread.requests.some(isNamed));
}

/** A name that the user has chosen, or else the start of the first text that the thread still has. */
export function threadTitle({ name, requests = [] }: ThreadRef & Partial<Thread>): string {
  if (!GENERATED_NAME.test(name)) return name;
  const readable = requests.filter(({ isErased }) => !isErased);
  const texts = [
    ...readable.flatMap(({ content }) => (content ? [content.text, ...content.files.map((file) => file.name)] : [])),
    ...readable.map(({ status }) => status.text),
  ];
  const title = texts.find((text) => text.trim() !== "");
  if (title === undefined) return requests.length === 0 ? "New thread" : "Untitled thread";
  return keepStart(title.trim().replaceAll(/\s+/g, " "), TITLE_LENGTH, "…");
}
