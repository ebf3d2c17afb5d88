/** The messages of one conversation, and its composer. */
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Message } from "../../server/api/conversations.ts";
import type { Me } from "../data/api.ts";
import type { Live } from "../data/live.ts";
import { navigate, useParam } from "../data/router.ts";
import { counted } from "../inbox/item.tsx";
import { Empty, Json, Loaded, type Parent } from "../ui/elements.tsx";
import { Feed } from "../ui/feed.tsx";
import { clock } from "../ui/format.ts";
import { Markdown } from "../ui/markdown.tsx";
import { useActivity } from "./activity.ts";
import { Composer, useDraft } from "./composer.tsx";
import { Delivery } from "./delivery.tsx";
import { Files } from "./files.tsx";
import { type Page, type Target, conversationPath, excerpt, messagePath } from "./messages.ts";
import type { Entry } from "./unread.ts";

/** How many of the user's latest messages show their delivery status without being asked. */
const TRACKED = 3;

export function Thread({ me, target, live }: { me: Me; target: Target; live: Live<Page> }): VNode {
  const [draft, setDraft] = useDraft(target);
  const [before] = useParam("before");
  const at = Number(useParam("at")[0]);
  const path = conversationPath(target);
  const tracked = live.data?.messages.filter(({ from }) => from === me.id).slice(-TRACKED) ?? [];
  const showLatest = (): void => {
    const isOpen = location.pathname === path;
    if (isOpen && location.search !== "") navigate(path, "replaceState");
  };
  const reply = (message: Message): void =>
    setDraft({ text: draft.text, replyTo: { id: message.id, quote: `${message.sender}: ${excerpt(message)}` } });
  const senders = live.data?.messages.filter(({ from }) => from !== me.id).map(({ sender }) => sender) ?? [];
  const { firstUnread, missed } = useReadMark(target, live.data);
  const { markRead } = useActivity();
  return (
    <>
      {at > 0 && live.data?.messages.every(({ seq }) => seq !== at) && (
        <p class="notice warn missing" role="status">
          The linked message is not here. It may have been deleted, or have been a repeat of another.
        </p>
      )}
      {missed[0] && (
        <p class="notice warn missing row" role="status">
          <a class="grow" href={messagePath(target, missed[0].seq)}>
            Show {counted(missed.length, target.kind === "dm" ? "earlier unread message" : "earlier unread mention")}
          </a>
          <button onClick={() => markRead(target)}>Mark read</button>
        </p>
      )}
      <Loaded live={live}>
        {({ messages, hasOlder, hasNewer }) =>
          messages.length === 0 ? (
            <Empty icon="conversations" title="No messages yet">
              Write the first one below.{target.kind === "chat" && " Mention an agent with @name to get its attention."}
            </Empty>
          ) : (
            <Feed key={`${before} ${at}`} label="Messages">
              {hasOlder && (
                <a class="button more" href={`${path}?before=${messages[0]?.seq}`}>
                  Older messages
                </a>
              )}
              {messages.map((message) => (
                <MessageRow
                  key={message.seq}
                  message={message}
                  page={messages}
                  isLinked={message.seq === at}
                  isFirstUnread={message.seq === firstUnread}
                >
                  {message.from === me.id && (
                    <Delivery kind={target.kind} message={message} isTracked={tracked.includes(message)} />
                  )}
                  <button class="quiet on-hover" onClick={() => reply(message)}>
                    Reply
                  </button>
                </MessageRow>
              ))}
              {hasNewer === true && (
                <a class="button more" href={messagePath(target, messages.at(-1)?.seq ?? at)}>
                  Newer messages
                </a>
              )}
              {(before !== "" || hasNewer === true) && (
                <a class="button more" href={path}>
                  Jump to the latest
                </a>
              )}
            </Feed>
          )
        }
      </Loaded>
      <Composer target={target} senders={senders} onSent={showLatest} />
    </>
  );
}

/**
 * Marks a mention or direct message as read once it has been on the screen, and another post once a later one has. Unread
 * ones above what has been seen are `missed`. `firstUnread` is the first message that was unread when it was opened.
 */
function useReadMark(target: Target, page: Page | undefined): { firstUnread: number | undefined; missed: Entry[] } {
  const { unreadIn, markRead, hasLoaded } = useActivity();
  const [seen, setSeen] = useState<ReadonlySet<number>>(new Set());
  const opened = useRef<{ firstUnread: number | undefined }>(undefined);
  const unread = unreadIn(target);
  if (hasLoaded[target.kind]) opened.current ??= { firstUnread: unread?.firstSeq };
  useLayoutEffect(() => {
    const observer = new IntersectionObserver((entries) => {
      const shown = entries.filter(({ isIntersecting }) => isIntersecting && !document.hidden);
      const seqs = shown.map((entry) => Number(entry.target.getAttribute("data-seq")));
      setSeen((previous) => (seqs.every((seq) => previous.has(seq)) ? previous : new Set([...previous, ...seqs])));
    });
    const observe = (): void => {
      observer.disconnect();
      for (const row of document.querySelectorAll(".message")) observer.observe(row);
    };
    observe();
    document.addEventListener("visibilitychange", observe);
    return () => {
      observer.disconnect();
      document.removeEventListener("visibilitychange", observe);
    };
  }, [page]);
  const lastSeen = [...seen].reduce((max, seq) => Math.max(max, seq), 0);
  const missed = unread?.addressed.filter(({ seq }) => seq < lastSeen && !seen.has(seq)) ?? [];
  useLayoutEffect(() => {
    if (unread === undefined) return;
    markRead(target, ({ seq, isOwn, note }) => (isOwn || note === undefined ? seq <= lastSeen : seen.has(seq)));
  }, [unread, seen]);
  return { firstUnread: opened.current?.firstUnread, missed };
}

type RowProps = Parent & { message: Message; page: readonly Message[]; isLinked: boolean; isFirstUnread: boolean };

function MessageRow({ message, page, isLinked, isFirstUnread, children }: RowProps): VNode {
  const { from, sender, at, text, replyTo, otherParts } = message;
  const parent = replyTo === undefined ? undefined : page.find(({ id }) => id === replyTo);
  const hue = Array.from(from).reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 360, 0);
  return (
    <article
      class="message"
      data-seq={message.seq}
      aria-current={isLinked || undefined}
      tabIndex={isLinked ? -1 : undefined}
    >
      {isFirstUnread && <small class="first-unread">New</small>}
      <span class="avatar" aria-hidden="true" style={{ "--hue": hue }}>
        {from.charAt(from.indexOf(".") + 1)}
      </span>
      <div class="grow">
        <div class="row">
          <strong title={from}>
            <bdi>{sender}</bdi>
          </strong>
          <small>{clock(at)}</small>
          {children}
        </div>
        {replyTo !== undefined && (
          <blockquote class="clip">
            {parent ? `${parent.sender}: ${excerpt(parent)}` : "Reply to an earlier message"}
          </blockquote>
        )}
        <Markdown text={text} />
        <Files files={message.files} />
        {otherParts.length > 0 && (
          <details>
            <summary>Attached data</summary>
            <Json value={otherParts} />
          </details>
        )}
      </div>
    </article>
  );
}
