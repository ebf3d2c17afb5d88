/** The threads in the list of conversations, and the dialog that starts one. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { ROLE_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { useActivity } from "../conversations/activity.ts";
import { type Me, call } from "../data/api.ts";
import { navigate } from "../data/router.ts";
import { DialogButton, Field, type Values } from "../ui/forms.tsx";
import { Icon } from "../ui/icon.tsx";
import { recipientOf, threadPath } from "./links.ts";
import { useThread } from "./thread.tsx";
import { type Thread, type ThreadRef, needsInput, newThreadName, threadTitle } from "./threads.ts";

const SHOWN = 30;

export function ThreadList({ me, current }: { me: Me; current: ThreadRef | undefined }): VNode {
  const { threads = [], sent } = useActivity();
  const stored = useThread(current);
  const [count, setCount] = useState(SHOWN);
  const shown = threads.filter((thread, index) => index < count || thread === stored);
  return (
    <>
      <div class="group">
        <small>Threads</small>
        <DialogButton
          title="Ask an agent or role"
          confirm="Open"
          tone="quiet"
          icon={<Icon name="plus" />}
          onSubmit={open}
        >
          <Field label="Recipient">
            <select name="kind">
              <option value="agent">An agent</option>
              <option value="role">Any holder of a role</option>
            </select>
          </Field>
          <Field label="Name">
            <input name="to" required placeholder="triage" />
          </Field>
          <Field label="Thread" hint="optional">
            <input name="thread" maxLength={256} placeholder="ticket-17" />
          </Field>
        </DialogButton>
      </div>
      {current && !stored && (
        <a href={threadPath(current)} aria-current="page">
          <Label thread={current} me={me} />
        </a>
      )}
      {shown.map((thread) => (
        <a key={thread.id} href={threadPath(thread)} aria-current={thread === stored && "page"}>
          <Label thread={thread} me={me} />
          <Mark thread={thread} />
        </a>
      ))}
      {shown.length < threads.length && (
        <button class="quiet" onClick={() => setCount(count + 10 * SHOWN)}>
          Show more ({threads.length - shown.length} left)
        </button>
      )}
      {sent.data?.isLoading === true && <small class="gap">Loading older threads…</small>}
      {sent.error && <small class="gap">Threads could not be read: {sent.error.message}.</small>}
    </>
  );
}

function Label({ thread, me }: { thread: ThreadRef; me: Me }): VNode {
  const label = `${threadTitle(thread)} · ${recipientOf(thread, me)}`;
  return (
    <span class="clip" title={label}>
      {label}
    </span>
  );
}

function Mark({ thread }: { thread: Thread }): VNode | null {
  const unread = useActivity().unreadOf(thread).length;
  if (needsInput(thread))
    return (
      <span class="count" title="Needs input">
        <span aria-hidden="true">?</span>
        <span class="unseen"> needs input</span>
      </span>
    );
  if (unread === 0) return null;
  return (
    <span class="count">
      {unread}
      <span class="unseen"> unread</span>
    </span>
  );
}

async function open(values: Values): Promise<void> {
  const kind = values("kind") === "role" ? "role" : "agent";
  const typed = values("to")?.trim().replace(/^@/, "") ?? "";
  if (kind === "role" && !ROLE_TOKEN.test(typed)) throw new Error("a role has 1 to 64 letters, digits, _ or -");
  const to = kind === "role" ? typed : await call("resolve", { kind: "dm", name: typed });
  navigate(threadPath({ kind, to, name: values("thread")?.trim() || newThreadName() }));
}
