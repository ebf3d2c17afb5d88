/** Asks a role on the first page, and shows that thread there. The URL names the thread, so a reload keeps it. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useActivity } from "../conversations/activity.ts";
import type { Me } from "../data/api.ts";
import { currentUrl, navigate } from "../data/router.ts";
import { RequestComposer } from "./composer.tsx";
import { useRequestDraft } from "./draft.ts";
import { RequestThread, useThread } from "./thread.tsx";
import { type ThreadRef, threadTitle } from "./threads.ts";

const pathOnFirstPage = ({ to, name }: ThreadRef): string => `/?${new URLSearchParams({ role: to, thread: name })}`;

export function useOpenThread(): ThreadRef | undefined {
  const { searchParams } = currentUrl.use();
  const [to, name] = [searchParams.get("role"), searchParams.get("thread")];
  return to && name ? { kind: "role", to, name } : undefined;
}

export function NewThread({ roles }: { roles: readonly string[] }): VNode {
  const { threads = [] } = useActivity();
  const lastAsked = threads.find(({ kind, to }) => kind === "role" && roles.includes(to))?.to;
  const { draft, edit } = useRequestDraft();
  const [chosen, setChosen] = useState<string>();
  // A draft keeps its recipient, even if that role's holder leaves.
  const role = draft.to ?? chosen ?? lastAsked ?? roles[0] ?? "";
  const choose = (to: string): void => {
    setChosen(to);
    edit(() => ({ to }));
  };
  const onSent = (thread: ThreadRef): void => navigate(pathOnFirstPage(thread));
  return (
    <section class="card ask-box" aria-label="Ask the team">
      <label class="row">
        Role
        <select value={role} onChange={(event) => choose(event.currentTarget.value)}>
          {[...new Set([...roles, role])].map((each) => (
            <option key={each}>{each}</option>
          ))}
        </select>
      </label>
      <RequestComposer thread={{ kind: "role", to: role }} placeholder={`Ask ${role}`} onSent={onSent} />
    </section>
  );
}

export function OpenThread({ me, thread }: { me: Me; thread: ThreadRef }): VNode {
  const stored = useThread(thread);
  return (
    <section class="card ask-box" aria-label="Ask the team">
      <div class="row">
        <h2 class="grow clip">{threadTitle(stored ?? thread)}</h2>
        <a class="button" href="/">
          New thread
        </a>
      </div>
      <RequestThread me={me} name={thread} placeholder={`Reply to ${thread.to}`} hasFocus />
    </section>
  );
}
