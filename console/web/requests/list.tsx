/** The threads in the list of conversations, and the dialog that starts one. */
import type { VNode } from "preact";
import { ROLE_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { type Me, call } from "../data/api.ts";
import { navigate } from "../data/router.ts";
import { DialogButton, Field, type Values } from "../ui/forms.tsx";
import { Icon } from "../ui/icon.tsx";
import { type ThreadRef, newThreadName, recipientOf, threadPath, threadTitle, useSentRequests } from "./threads.ts";

export function ThreadList({ me, current }: { me: Me; current: ThreadRef | undefined }): VNode {
  const [requests] = useSentRequests();
  const threads = [...requests.map(({ thread }) => thread).toReversed(), ...(current ? [current] : [])];
  const byPath = new Map(threads.map((thread) => [threadPath(thread), thread]));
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
      {[...byPath].map(([path, thread]) => (
        <a key={path} href={path} aria-current={current && path === threadPath(current) && "page"}>
          <span class="clip">
            {threadTitle(thread, requests)} · {recipientOf(thread, me)}
          </span>
        </a>
      ))}
    </>
  );
}

async function open(values: Values): Promise<void> {
  const kind = values("kind") === "role" ? "role" : "agent";
  const typed = values("to")?.trim().replace(/^@/, "") ?? "";
  if (kind === "role" && !ROLE_TOKEN.test(typed)) throw new Error("a role has 1 to 64 letters, digits, _ or -");
  const to = kind === "role" ? typed : await call("resolve", { kind: "dm", name: typed });
  navigate(threadPath({ kind, to, name: values("thread")?.trim() || newThreadName() }));
}
