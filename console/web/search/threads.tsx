/** Searches the user's requests and their answers, which the page already has. */
import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { Content } from "../../server/api/own-state.ts";
import { createMatcher } from "../../server/search-terms.ts";
import { useActivity } from "../conversations/activity.ts";
import { MAX_REQUESTS } from "../conversations/unread.ts";
import type { Me } from "../data/api.ts";
import { Item, counted } from "../inbox/item.tsx";
import { pathInThread, recipientOf } from "../requests/links.ts";
import { type Thread, threadTitle } from "../requests/threads.ts";
import { Problem } from "../ui/elements.tsx";
import { clock, shortId } from "../ui/format.ts";
import { Marked } from "./marked.tsx";

const PAGE = 50;

/** `id` is that of its request or message. */
type Passage = {
  readonly thread: Thread;
  readonly id: string;
  readonly at: number;
  readonly sender: string;
  readonly text: string;
};

const textOf = ({ text, files }: Pick<Content, "text" | "files">): string =>
  [text, ...files.map(({ name }) => name)].join("\n");

function passagesOf(thread: Thread, me: Me): Passage[] {
  const passages = thread.earlier.map((message): Passage => {
    const { id, at, from, sender } = message;
    return { thread, id, at, sender: from === me.id ? "You" : sender, text: textOf(message) };
  });
  for (const { id, createdAt, content, status, isErased } of thread.requests) {
    if (content !== undefined) passages.push({ thread, id, at: createdAt, sender: "You", text: textOf(content) });
    if (isErased || status.endedAt === undefined) continue;
    const sender = status.agent === undefined ? recipientOf(thread, me) : shortId(status.agent, me);
    const text = [textOf(status), JSON.stringify(status.value)].join("\n");
    passages.push({ thread, id, at: status.endedAt, sender, text });
  }
  return passages;
}

export function Threads({ query, me }: { query: string; me: Me }): VNode {
  const { threads, sent } = useActivity();
  const [shown, setShown] = useState(PAGE);
  const hits = useMemo(() => {
    const match = createMatcher(query);
    const passages = (threads ?? []).flatMap((thread) => passagesOf(thread, me)).toSorted((a, b) => b.at - a.at);
    return passages.flatMap((passage) => {
      const snippet = match(passage.text.trim());
      return snippet === undefined ? [] : [{ ...passage, snippet }];
    });
  }, [threads]);
  const extent =
    (sent.data?.requests.size ?? 0) >= MAX_REQUESTS
      ? `in your latest ${counted(MAX_REQUESTS, "request")}. Older ones cannot be searched.`
      : `in all your threads (${threads?.length.toLocaleString()}).`;
  const unfinished = sent.error ? "Not all threads were searched." : "Searching…";
  return (
    <section aria-label="Threads">
      <h2>Threads</h2>
      <p class="muted" role="status">
        {sent.data?.isLoading === false && !sent.error ? `${counted(hits.length, "result")} ${extent}` : unfinished}
      </p>
      {hits.length > 0 && (
        <ul class="card items">
          {hits.slice(0, shown).map(({ thread, id, at, sender, snippet }, index) => (
            <Item
              key={index}
              href={pathInThread(thread, id)}
              title={threadTitle(thread)}
              badge={<bdi class="muted clip">{sender}</bdi>}
              time={clock(at)}
            >
              <Marked snippet={snippet} />
            </Item>
          ))}
        </ul>
      )}
      <Problem error={sent.error} />
      {hits.length > shown && <button onClick={() => setShown(shown + PAGE)}>Show more</button>}
    </section>
  );
}
