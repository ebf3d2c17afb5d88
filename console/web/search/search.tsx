/** Searches the threads, posts and direct messages that the user may read, and says how far it looked. */
import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { Hit } from "../../server/api/posts.ts";
import { MAX_QUERY_LENGTH, createMatcher, termsOf } from "../../server/search-terms.ts";
import { useActivity } from "../conversations/activity.ts";
import { type Target, messagePath, titleOf } from "../conversations/messages.ts";
import { MAX_DIRECT } from "../conversations/unread.ts";
import { type Me, type Result, call } from "../data/api.ts";
import { useAction, useLive } from "../data/live.ts";
import { navigate, useParam } from "../data/router.ts";
import { Item, counted } from "../inbox/item.tsx";
import { Empty, Problem } from "../ui/elements.tsx";
import { clock } from "../ui/format.ts";
import { valuesOf } from "../ui/forms.tsx";
import { Marked } from "./marked.tsx";
import { Threads } from "./threads.tsx";

type Found = Result<"searchPosts">;

const DIRECT_PAGE = 50;

export function SearchBox({ query = "", onSubmit }: { query?: string; onSubmit?: () => void }): VNode {
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const q = valuesOf(event.target as HTMLFormElement)("q") ?? "";
    navigate(`/conversations/search?${new URLSearchParams({ q })}`);
    onSubmit?.();
  };
  return (
    <form class="search" role="search" onSubmit={submit}>
      <input
        key={query}
        type="search"
        name="q"
        aria-label="Search messages"
        placeholder="Search"
        defaultValue={query}
        maxLength={MAX_QUERY_LENGTH}
      />
    </form>
  );
}

export function SearchResults({ me }: { me: Me }): VNode {
  const [query] = useParam("q");
  const [attempt, setAttempt] = useState(0);
  return (
    <div class="page results">
      <SearchBox query={query} onSubmit={() => setAttempt(attempt + 1)} />
      {query.length > MAX_QUERY_LENGTH ? (
        <Problem error={{ message: `a search can have at most ${MAX_QUERY_LENGTH} characters` }} />
      ) : termsOf(query).length === 0 ? (
        <Empty icon="search" title="Search messages">
          Finds the messages that contain all your words, in upper or lower case. Put a phrase in double quotes.
        </Empty>
      ) : (
        <div class="stack" key={`${attempt} ${query}`}>
          <Threads query={query} me={me} />
          <Posts query={query} me={me} />
          <Direct query={query} me={me} />
        </div>
      )}
    </div>
  );
}

function Posts({ query, me }: { query: string; me: Me }): VNode {
  const first = useLive(query, async (previous?: Found) => previous ?? call("searchPosts", { query }), []);
  const [older, setOlder] = useState<readonly Found[]>([]);
  const action = useAction();
  const pages = first.data === undefined ? [] : [first.data, ...older];
  const hits = pages.flatMap((page) => page.hits);
  const sum = (field: "searched" | "unreadable"): number => pages.reduce((total, page) => total + page[field], 0);
  const upToSeq = pages.at(-1)?.olderUpToSeq;
  const backTo = pages.findLast((page) => page.backTo !== undefined)?.backTo;
  const searched = counted(sum("searched"), "post");
  const extent =
    upToSeq === undefined
      ? `in all the channels that you may read (${searched}).`
      : `in the latest ${searched}${backTo === undefined ? "" : `, back to ${clock(backTo)}`}. Older posts were not searched.`;
  const more = (): void => action.run(async () => setOlder([...older, await call("searchPosts", { query, upToSeq })]));
  return (
    <section aria-label="Channels">
      <h2>Channels</h2>
      <p class="muted" role="status">
        {first.data
          ? `${counted(hits.length, "result")} ${extent}`
          : first.error
            ? "Channels were not searched."
            : "Searching…"}
        {sum("unreadable") > 0 && ` ${counted(sum("unreadable"), "invalid post")} could not be searched.`}
      </p>
      <Hits kind="chat" hits={hits} me={me} />
      <Problem error={first.error ?? action.error} />
      {upToSeq !== undefined && (
        <button aria-disabled={action.isBusy} onClick={more}>
          Search older posts
        </button>
      )}
    </section>
  );
}

/** The page already has the direct messages, so it searches them itself. */
function Direct({ query, me }: { query: string; me: Me }): VNode {
  const { direct, messages } = useActivity();
  const { data, error } = direct;
  const [shown, setShown] = useState(DIRECT_PAGE);
  const hits = useMemo(() => {
    const match = createMatcher(query);
    return (messages ?? []).toReversed().flatMap(({ peer, seq, at, sender, text }): Hit[] => {
      const snippet = match(text);
      return snippet === undefined ? [] : [{ to: peer, seq, at, sender, snippet }];
    });
  }, [messages]);
  const total = messages?.length ?? 0;
  const extent =
    (data?.messages.length ?? 0) >= MAX_DIRECT
      ? `in your latest ${counted(total, "direct message")}. Older ones cannot be searched.`
      : `in all your direct messages (${total.toLocaleString()}).`;
  const unfinished = error ? "Not all direct messages were searched." : "Searching…";
  return (
    <section aria-label="Direct messages">
      <h2>Direct messages</h2>
      <p class="muted" role="status">
        {messages && data?.hasMore === false && !error ? `${counted(hits.length, "result")} ${extent}` : unfinished}
      </p>
      <Hits kind="dm" hits={hits.slice(0, shown)} me={me} />
      <Problem error={error} />
      {hits.length > shown && <button onClick={() => setShown(shown + DIRECT_PAGE)}>Show more</button>}
    </section>
  );
}

function Hits({ kind, hits, me }: { kind: Target["kind"]; hits: readonly Hit[]; me: Me }): VNode | null {
  if (hits.length === 0) return null;
  return (
    <ul class="card items">
      {hits.map(({ to, seq, at, sender, snippet }) => (
        <Item
          key={seq}
          href={messagePath({ kind, to }, seq)}
          title={titleOf({ kind, to }, me)}
          badge={<bdi class="muted clip">{sender}</bdi>}
          time={clock(at)}
        >
          <Marked snippet={snippet} />
        </Item>
      ))}
    </ul>
  );
}
