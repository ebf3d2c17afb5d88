/** The browser's list of the requests that it has sent. Their results are in the space. */
import type { ArtifactPart } from "../../../shared/messaging/contract/parts.ts";
import { useSaved } from "../conversations/saved.ts";
import type { Me } from "../data/api.ts";
import { pathOf } from "../data/router.ts";
import { shortId } from "../ui/format.ts";

/** `to` is a role, or an agent as `owner.actor`. */
export type ThreadRef = { readonly kind: "agent" | "role"; readonly to: string; readonly name: string };

export type SentRequest = {
  readonly id: string;
  readonly thread: ThreadRef;
  readonly at: number;
  readonly text: string;
  readonly files: readonly ArtifactPart[];
};

const MAX_REMEMBERED = 200;
const MAX_SHOWN = 5000;
const NONE: readonly SentRequest[] = [];

export const threadPath = ({ kind, to, name }: ThreadRef): string =>
  `${pathOf("conversations", kind, to)}?thread=${encodeURIComponent(name)}`;

export const recipientOf = ({ kind, to }: ThreadRef, me: Me): string =>
  kind === "role" ? `role ${to}` : `@${shortId(to, me)}`;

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
