/** Sends a message. The text is kept until the broker has stored it. */
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Message } from "../../server/api/conversations.ts";
import { call } from "../data/api.ts";
import { useAction } from "../data/live.ts";
import { Problem } from "../ui/elements.tsx";
import { type Target, excerpt } from "./messages.ts";

type Props = { target: Target; replyTo?: Message | undefined; onDone?: () => void };

export function Composer({ target, replyTo, onDone }: Props): VNode {
  const [text, setText] = useState("");
  const input = useRef<HTMLTextAreaElement>(null);
  const { run, error, isBusy } = useAction();
  useEffect(() => replyTo && input.current?.focus(), [replyTo]);
  const send = (event: Event): void => {
    event.preventDefault();
    if (text.trim() === "") return;
    run(async () => {
      await call("send", { ...target, text, ...(replyTo && { replyTo: replyTo.id }) });
      setText("");
      onDone?.();
    });
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key === "Enter" && !event.shiftKey && !event.isComposing) send(event);
    if (event.key === "Escape") onDone?.();
  };
  return (
    <form class="composer" onSubmit={send}>
      <Problem
        error={
          error?.outcome === "unknown"
            ? { message: error.message, next: "the message may have been sent; check before you send it again" }
            : error
        }
      />
      {replyTo && (
        <div class="row">
          <blockquote class="grow clip">
            Replying to {replyTo.sender}: {excerpt(replyTo)}
          </blockquote>
          <button type="button" class="quiet" onClick={onDone}>
            Cancel reply
          </button>
        </div>
      )}
      <div class="row">
        <textarea
          ref={input}
          class="grow"
          rows={1}
          aria-label="Message"
          placeholder="Write a message"
          value={text}
          readOnly={isBusy}
          onInput={(event) => setText(event.currentTarget.value)}
          onKeyDown={onKeyDown}
        />
        <button class="primary" aria-disabled={isBusy}>
          Send
        </button>
      </div>
      <small>Markdown works. Enter sends, Shift+Enter adds a line.</small>
    </form>
  );
}
