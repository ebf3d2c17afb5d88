/** The messages of one conversation, and its composer. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Message } from "../../server/api/conversations.ts";
import type { Me } from "../data/api.ts";
import type { Live } from "../data/live.ts";
import { useParam } from "../data/router.ts";
import { Empty, Json, Loaded, type Parent } from "../ui/elements.tsx";
import { Feed } from "../ui/feed.tsx";
import { clock } from "../ui/format.ts";
import { Markdown } from "../ui/markdown.tsx";
import { Composer } from "./composer.tsx";
import { Delivery } from "./delivery.tsx";
import { type Page, type Target, conversationPath, excerpt } from "./messages.ts";

/** How many of the user's latest messages show their delivery status without being asked. */
const TRACKED = 3;

export function Thread({ me, target, live }: { me: Me; target: Target; live: Live<Page> }): VNode {
  const [replyTo, setReplyTo] = useState<Message>();
  const [before, setBefore] = useParam("before");
  const path = conversationPath(target);
  const tracked = live.data?.messages.filter(({ from }) => from === me.id).slice(-TRACKED) ?? [];
  const finish = (): void => {
    setReplyTo(undefined);
    setBefore("");
  };
  return (
    <>
      <Loaded live={live}>
        {({ messages, hasOlder }) =>
          messages.length === 0 ? (
            <Empty icon="conversations" title="No messages yet">
              Write the first one below.{target.kind === "chat" && " Mention an agent with @name to get its attention."}
            </Empty>
          ) : (
            <Feed key={before} label="Messages">
              {hasOlder && (
                <a class="button more" href={`${path}?before=${messages[0]?.seq}`}>
                  Older messages
                </a>
              )}
              {messages.map((message) => (
                <MessageRow key={message.seq} message={message} page={messages}>
                  {message.from === me.id && (
                    <Delivery kind={target.kind} message={message} isTracked={tracked.includes(message)} />
                  )}
                  <button class="quiet on-hover" onClick={() => setReplyTo(message)}>
                    Reply
                  </button>
                </MessageRow>
              ))}
              {before !== "" && (
                <a class="button more" href={path}>
                  Jump to the latest
                </a>
              )}
            </Feed>
          )
        }
      </Loaded>
      <Composer target={target} replyTo={replyTo} onDone={finish} />
    </>
  );
}

function MessageRow({ message, page, children }: Parent & { message: Message; page: readonly Message[] }): VNode {
  const { from, sender, at, text, replyTo, otherParts } = message;
  const parent = replyTo === undefined ? undefined : page.find(({ id }) => id === replyTo);
  const hue = Array.from(from).reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 360, 0);
  return (
    <article class="message">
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
