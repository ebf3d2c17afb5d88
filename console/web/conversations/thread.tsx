/** The messages of one conversation, and its composer. */
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Message } from "../../server/api/conversations.ts";
import type { Me } from "../data/api.ts";
import type { Live } from "../data/live.ts";
import { navigate, useParam } from "../data/router.ts";
import { Empty, Json, Loaded, type Parent } from "../ui/elements.tsx";
import { Feed } from "../ui/feed.tsx";
import { clock } from "../ui/format.ts";
import { Markdown } from "../ui/markdown.tsx";
import { useActivity } from "./activity.ts";
import { Composer, useDraft } from "./composer.tsx";
import { Delivery } from "./delivery.tsx";
import { type Page, type Target, conversationPath, excerpt, messagePath } from "./messages.ts";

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
  const firstUnread = useReadMark(target, live.data);
  return (
    <>
      {at > 0 && live.data?.messages.every(({ seq }) => seq !== at) && (
        <p class="notice warn missing" role="status">
          The linked message is not here. It may have been deleted, or have been a repeat of another.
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
 * Marks the conversation as read up to the last message that has been on the screen. Returns the sequence of the first
 * message that was unread when it was opened.
 */
function useReadMark(target: Target, page: Page | undefined): number | undefined {
  const { unreadIn, markRead, hasLoaded } = useActivity();
  const [seen, setSeen] = useState(0);
  const opened = useRef<{ firstUnread: number | undefined }>(undefined);
  const unread = unreadIn(target);
  if (hasLoaded[target.kind]) opened.current ??= { firstUnread: unread?.firstSeq };
  useLayoutEffect(() => {
    const observer = new IntersectionObserver((entries) => {
      const shown = entries.filter(({ isIntersecting }) => isIntersecting && !document.hidden);
      const seqs = shown.map((entry) => Number(entry.target.getAttribute("data-seq")));
      setSeen((previous) => Math.max(previous, ...seqs));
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
  useLayoutEffect(() => {
    if (unread !== undefined && unread.firstSeq <= seen) markRead(target, seen);
  }, [unread, seen]);
  return opened.current?.firstUnread;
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
