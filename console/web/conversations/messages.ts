/** Loads messages by stream sequence. Each request continues from the last message that the page has. */
import { decodeHTMLStrict } from "entities/decode";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import type { Message } from "../../server/api/conversations.ts";
import type { NewDirectMessages } from "../../server/stream/direct.ts";
import type { NewMessages } from "../../server/stream/posts.ts";
import { type Me, type Result, call } from "../data/api.ts";
import { type Live, useLive } from "../data/live.ts";
import { pathOf } from "../data/router.ts";
import { shortId } from "../ui/format.ts";
import { MAX_DIRECT } from "./unread.ts";

export type Target = { readonly kind: "chat" | "dm"; readonly to: string };
export type Page = { readonly messages: readonly Message[]; readonly hasOlder: boolean; readonly hasNewer?: boolean };

export const PAGE_SIZE = 100;
/** The live page drops its oldest messages beyond this number. */
const MAX_LIVE = 300;

export const conversationPath = ({ kind, to }: Target): string =>
  pathOf("conversations", kind === "dm" ? "dm" : "channel", to);

export const messagePath = (target: Target, seq: number): string => `${conversationPath(target)}?at=${seq}`;

export const titleOf = ({ kind, to }: Target, me: Me): string => (kind === "dm" ? `@${shortId(to, me)}` : `#${to}`);

/** The start of a message's first line, without bold and code marks, to quote above a reply. */
export const excerpt = ({ text }: Pick<Message, "text">): string =>
  decodeHTMLStrict(keepStart(text.trim(), 200).replace(/\n.*|\*\*|`/gs, ""));

/** Loads the page that ends before the sequence `before`. `Infinity` selects the live page: the newest messages. */
export function useChannel(channel: string, before: number): Live<Page> {
  const isLive = before === Infinity;
  const load = async (previous?: Page): Promise<Page> => {
    if (previous !== undefined && isLive) {
      const added = await call("history", {
        channel,
        fromSeq: lastSeq(previous) + 1,
        limit: MAX_LIVE,
      });
      // A full batch means that more may follow. Then fall through and load the newest page instead of catching up.
      if (added.length < MAX_LIVE) return append(previous, added);
    }
    return lastPage(await call("history", { channel, limit: PAGE_SIZE + 1, ...(!isLive && { upToSeq: before - 1 }) }));
  };
  return useLive(`${channel} ${before}`, load, [isLive ? `channel:${channel}` : "connection"], { apply });
}

const lastSeq = ({ messages }: Page): number => messages.at(-1)?.seq ?? 0;

function append(page: Page, added: readonly Message[]): Page {
  if (added.length === 0) return page;
  const all = [...page.messages, ...added];
  return { messages: all.slice(-MAX_LIVE), hasOlder: page.hasOlder || all.length > MAX_LIVE };
}

/** Adds the messages that came with a notice, unless the page lacks earlier ones. */
function apply(page: Page, payload: unknown): Page | undefined {
  const { afterSeq, messages } = payload as NewMessages;
  if (afterSeq > lastSeq(page)) return undefined;
  return append(
    page,
    messages.filter(({ seq }) => seq > lastSeq(page)),
  );
}

export const lastPage = (messages: readonly Message[]): Page => ({
  messages: messages.slice(-PAGE_SIZE),
  hasOlder: messages.length > PAGE_SIZE,
});

export type DirectMessages = Result<"directMessages">;

export function useDirectMessages(): Live<DirectMessages> {
  const load = async (previous?: DirectMessages): Promise<DirectMessages> => {
    const page = await call("directMessages", { fromSeq: previous?.nextSeq ?? 1 });
    if (page.nextSeq === previous?.nextSeq && !previous.hasMore) return previous;
    return appendDirect(previous, page);
  };
  return useLive("", load, ["direct"], { hasMore: ({ hasMore }) => hasMore, apply: applyDirect });
}

const appendDirect = (previous: DirectMessages | undefined, page: DirectMessages): DirectMessages => ({
  ...page,
  messages: [...(previous?.messages ?? []), ...page.messages].slice(-MAX_DIRECT),
});

function applyDirect(previous: DirectMessages, payload: unknown): DirectMessages | undefined {
  const { fromSeq, page } = payload as NewDirectMessages;
  return fromSeq === previous.nextSeq ? appendDirect(previous, page) : undefined;
}
