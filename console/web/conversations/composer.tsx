/** Sends a message. The draft is kept until the broker has stored it. */
import type { VNode } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { call } from "../data/api.ts";
import { useAction } from "../data/live.ts";
import { Problem } from "../ui/elements.tsx";
import { useMentionCompletion } from "./mention-list.tsx";
import type { Target } from "./messages.ts";
import { isStorageFull, useSaved } from "./saved.ts";

type Draft = { readonly text: string; readonly replyTo?: { readonly id: string; readonly quote: string } };
const EMPTY: Draft = { text: "" };

export const useDraft = ({ kind, to }: Target) => useSaved(`draft ${kind} ${to}`, EMPTY);

/** `senders` are offered for mentions even if they are offline. */
type Props = { target: Target; senders?: readonly string[]; onSent?: () => void };

export function Composer({ target, senders = [], onSent }: Props): VNode {
  const [{ text, replyTo }, setDraft] = useDraft(target);
  const setText = (next: string): void => setDraft({ text: next, ...(replyTo && { replyTo }) });
  const cancelReply = (): void => setDraft({ text });
  const input = useRef<HTMLTextAreaElement>(null);
  const completion = useMentionCompletion(input, text, setText, senders);
  const isUnsaved = isStorageFull.use() && text !== "";
  const { run, error, isBusy } = useAction();
  useEffect(() => replyTo && input.current?.focus(), [replyTo?.id]);
  const send = (event: Event): void => {
    event.preventDefault();
    if (text.trim() === "") return;
    run(async () => {
      await call("send", { ...target, text, ...(replyTo && { replyTo: replyTo.id }) });
      setDraft(EMPTY);
      onSent?.();
    });
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.isComposing || completion.handleKey(event)) return;
    if (event.key === "Enter" && !event.shiftKey) send(event);
    if (event.key === "Escape") cancelReply();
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
          <blockquote class="grow clip">Replying to {replyTo.quote}</blockquote>
          <button type="button" class="quiet" onClick={cancelReply}>
            Cancel reply
          </button>
        </div>
      )}
      {completion.list}
      <div class="row">
        <textarea
          {...completion.attributes}
          ref={input}
          class="grow"
          rows={1}
          aria-label="Message"
          placeholder="Write a message"
          value={text}
          readOnly={isBusy}
          onInput={(event) => {
            setText(event.currentTarget.value);
            completion.followCaret();
          }}
          onKeyDown={onKeyDown}
        />
        <button class="primary" aria-disabled={isBusy}>
          Send
        </button>
      </div>
      {isUnsaved && <small role="alert">This draft could not be saved, because the browser's storage is full.</small>}
      <small class="hint">Markdown works. @ mentions someone. Enter sends, Shift+Enter adds a line.</small>
    </form>
  );
}
