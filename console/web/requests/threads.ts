/** The browser's list of the requests that it has sent. Their results are in the space. */
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import type { ArtifactPart } from "../../../shared/messaging/contract/parts.ts";
import { useSaved } from "../conversations/saved.ts";
import type { Me } from "../data/api.ts";
import { pathOf } from "../data/router.ts";
import { shortId } from "../ui/format.ts";

/** `to` is a role, or an agent as `owner.actor`. */
export type Recipient = { readonly kind: "agent" | "role"; readonly to: string };
export type ThreadRef = Recipient & { readonly name: string };

export type SentRequest = {
  readonly id: string;
  readonly thread: ThreadRef;
  readonly at: number;
  readonly text: string;
  readonly files: readonly ArtifactPart[];
  readonly isErased?: boolean;
};

const GENERATED_NAME = /^[0-9a-f]{8}$/;
const TITLE_LENGTH = 60;
const MAX_REMEMBERED = 200;
const MAX_SHOWN = 5000;
const NONE: readonly SentRequest[] = [];

export const threadPath = ({ kind, to, name }: ThreadRef): string =>
  `${pathOf("conversations", kind, to)}?thread=${encodeURIComponent(name)}`;

export const recipientOf = ({ kind, to }: ThreadRef, me: Me): string =>
  kind === "role" ? `role ${to}` : `@${shortId(to, me)}`;

/** A repeated request must name the same thread, so the name can come from its idempotency key. */
export const newThreadName = (uuid: string = crypto.randomUUID()): string => uuid.slice(0, 8);

/** A name that the user has typed, or else the start of the thread's first message. */
export function threadTitle(thread: ThreadRef, all: readonly SentRequest[]): string {
  if (!GENERATED_NAME.test(thread.name)) return thread.name;
  const [first] = requestsIn(thread, all);
  if (first === undefined) return "New thread";
  return first.isErased === true
    ? "Erased request"
    : keepStart(first.text.trim().replaceAll(/\s+/g, " "), TITLE_LENGTH, "…");
}

export const requestsIn = (thread: ThreadRef, all: readonly SentRequest[]): SentRequest[] =>
  all.filter((request) => threadPath(request.thread) === threadPath(thread));

/** Returns a function that removes this browser's copy of a request's content. */
export function useErase(): (id: string) => void {
  const [, save, current] = useSaved("requests", NONE);
  return (id) =>
    save(current().map((each) => (each.id === id ? { ...each, text: "", files: [], isErased: true } : each)));
}

/** Returns the requests, oldest first, and a function that adds one. */
export function useSentRequests(): [readonly SentRequest[], (request: SentRequest) => void] {
  const [requests, save, current] = useSaved("requests", NONE);
  const add = (request: SentRequest): void =>
    save([...current().filter(({ id }) => id !== request.id), request].slice(-MAX_REMEMBERED));
  return [requests, add];
}

const NO_IDS: readonly string[] = [];

/** An answer is also a direct message. Returns the ids of those that a thread has shown, and a function that adds one. */
export function useShownReplies(): [readonly string[], (id: string) => void] {
  const [ids, save, current] = useSaved("shown-replies", NO_IDS);
  return [ids, (id) => save([...new Set([...current(), id])].slice(-MAX_SHOWN))];
}
