/** The list of channels, direct conversations and threads, beside the conversation that is open. */
import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { type Me, call } from "../data/api.ts";
import { useLive, useQuery } from "../data/live.ts";
import { navigate, useParam } from "../data/router.ts";
import { ThreadList } from "../requests/list.tsx";
import { recipientOf, threadPath } from "../requests/links.ts";
import { RequestThread, useThread } from "../requests/thread.tsx";
import { type Recipient, threadTitle } from "../requests/threads.ts";
import { SearchBox, SearchResults } from "../search/search.tsx";
import { Empty, Header, Loaded } from "../ui/elements.tsx";
import { DialogButton, Field, type Values } from "../ui/forms.tsx";
import { Icon } from "../ui/icon.tsx";
import { useActivity } from "./activity.ts";
import { PAGE_SIZE, type Page, type Target, conversationPath, lastPage, titleOf, useChannel } from "./messages.ts";
import { Thread } from "./thread.tsx";

const MAX_REMEMBERED = 20;
/** The page of a linked message has this many messages up to it, and up to `PAGE_SIZE` after it. */
const CONTEXT = 20;

/** The browser remembers the channels that the user has opened, because they may have no posts yet. */
const remembered = (me: Me): string[] => localStorage.getItem(`channels ${me.id}`)?.split(" ") ?? [];

/** With a `recipient`, a thread of requests is open instead of `target`. */
type Props = { me: Me; recipient: Recipient | undefined; target: Target | undefined; isSearch: boolean };

export function Conversations({ me, target: chosen, recipient, isSearch }: Props): VNode {
  const channels = useQuery("channels", {}, ["channels"]);
  const active = useQuery("activeChannels", {}, []);
  const { posts, direct, messages } = useActivity();
  const names = [
    ...(channels.data ?? []).map(({ channel }) => channel),
    ...(active.data?.channels ?? []),
    ...new Set(posts.data?.posts.map(({ channel }) => channel)),
    ...remembered(me),
  ].toSorted();
  const first = names.includes("general") ? "general" : names[0];
  const fallback = !isSearch && channels.data && first ? { kind: "chat" as const, to: first } : undefined;
  const [threadName] = useParam("thread");
  const thread = recipient && { ...recipient, name: threadName || "console" };
  const storedThread = useThread(thread);
  const target = thread ? undefined : (chosen ?? fallback);
  const listError = channels.error ?? active.error;
  return (
    <div class="conversations" data-view={isSearch || chosen ? "detail" : "list"}>
      <nav aria-label="Conversations">
        {!isSearch && <SearchBox />}
        <Group kind="chat" names={names} current={target} me={me} />
        {listError && <small class="gap">Channels may be missing: {listError.message}.</small>}
        {active.data?.isComplete === false && <small class="gap">There are too many channels to list them all.</small>}
        <Group kind="dm" names={messages?.map(({ peer }) => peer).toReversed() ?? []} current={target} me={me} />
        {direct.error && <small class="gap">Direct messages could not be read: {direct.error.message}.</small>}
        <ThreadList me={me} current={thread} />
      </nav>
      {isSearch ? (
        <div class="column">
          <Header title="Search">
            <BackLink />
          </Header>
          <SearchResults me={me} />
        </div>
      ) : thread ? (
        <div class="column" key={threadPath(thread)}>
          <Header title={threadTitle(storedThread ?? thread)} detail={recipientOf(thread, me)}>
            <BackLink />
          </Header>
          <RequestThread me={me} name={thread} />
        </div>
      ) : target === undefined ? (
        <Loaded live={channels}>
          {() => (
            <Empty icon="conversations" title="No conversations yet">
              Use a + button to open a channel or message an agent.
            </Empty>
          )}
        </Loaded>
      ) : (
        <div class="column" key={conversationPath(target)}>
          <Header
            title={titleOf(target, me)}
            detail={channels.data?.find(({ channel }) => channel === target.to)?.description}
          >
            <BackLink />
          </Header>
          <Messages me={me} target={target} />
        </div>
      )}
    </div>
  );
}

/** A phone shows either the list or a conversation. */
const BackLink = (): VNode => (
  <a class="button back" href="/conversations">
    All conversations
  </a>
);

/** `before` selects an older page, and `at` the page around a linked message. Both are stream sequences. */
type PageProps = { me: Me; target: Target; before: number; at: number };

function Messages({ me, target }: { me: Me; target: Target }): VNode {
  const sequence = (text: string): number => (/^\d{1,15}$/.test(text) ? Number(text) : 0);
  const before = sequence(useParam("before")[0]) || Infinity;
  const at = sequence(useParam("at")[0]);
  const Source = target.kind === "dm" ? Direct : at > 0 ? ChannelAround : Channel;
  return <Source me={me} target={target} before={before} at={at} />;
}

function Channel({ me, target, before }: PageProps): VNode {
  return <Thread me={me} target={target} live={useChannel(target.to, before)} />;
}

function ChannelAround({ me, target, at }: PageProps): VNode {
  const load = async (previous?: Page): Promise<Page> => {
    if (previous?.hasNewer === true) return previous;
    const [older, newer] = await Promise.all([
      call("history", { channel: target.to, upToSeq: at, limit: CONTEXT + 1 }),
      call("history", { channel: target.to, fromSeq: at + 1, limit: PAGE_SIZE + 1 }),
    ]);
    return pageAround([...older, ...newer], at);
  };
  return <Thread me={me} target={target} live={useLive(String(at), load, [`channel:${target.to}`])} />;
}

function Direct({ me, target, before, at }: PageProps): VNode {
  const { direct, messages } = useActivity();
  const data = useMemo(() => {
    const all = messages?.filter(({ peer }) => peer === target.to);
    if (all === undefined || (at > 0 && direct.data?.hasMore === true)) return undefined;
    return at > 0 ? pageAround(all, at) : lastPage(all.filter(({ seq }) => seq < before));
  }, [direct.data, messages, before, at]);
  return <Thread me={me} target={target} live={{ ...direct, data }} />;
}

function pageAround(all: Page["messages"], at: number): Page {
  const split = all.findLastIndex(({ seq }) => seq <= at) + 1;
  return {
    messages: all.slice(Math.max(0, split - CONTEXT), split + PAGE_SIZE),
    hasOlder: split > CONTEXT,
    hasNewer: all.length > split + PAGE_SIZE,
  };
}

const TEXTS = {
  chat: { heading: "Channels", add: "Open a channel", example: "team.backend" },
  dm: { heading: "Direct messages", add: "New direct message", example: "reviewer" },
};

function Group({
  kind,
  names,
  current,
  me,
}: {
  kind: Target["kind"];
  names: string[];
  current: Target | undefined;
  me: Me;
}): VNode {
  const { heading, add, example } = TEXTS[kind];
  const selected = current?.kind === kind ? [current.to] : [];
  const open = async (values: Values): Promise<void> => {
    const to = await call("resolve", { kind, name: values("name")?.trim().replace(/^[#@]/, "") ?? "" });
    if (kind === "chat")
      localStorage.setItem(
        `channels ${me.id}`,
        [...new Set([to, ...remembered(me)])].slice(0, MAX_REMEMBERED).join(" "),
      );
    navigate(conversationPath({ kind, to }));
  };
  return (
    <>
      <div class="group">
        <small>{heading}</small>
        <DialogButton title={add} confirm="Open" tone="quiet" icon={<Icon name="plus" />} onSubmit={open}>
          <Field label="Name">
            <input name="name" required placeholder={example} />
          </Field>
        </DialogButton>
      </div>
      {[...new Set([...names, ...selected])].map((to) => (
        <a key={to} href={conversationPath({ kind, to })} aria-current={selected.includes(to) && "page"}>
          <span class="clip">{titleOf({ kind, to }, me)}</span>
          <UnreadCount target={{ kind, to }} />
        </a>
      ))}
    </>
  );
}

function UnreadCount({ target }: { target: Target }): VNode | null {
  const unread = useActivity().unreadIn(target);
  if (unread === undefined) return null;
  const mentions = target.kind === "chat" ? unread.addressed.length : 0;
  return (
    <span class={unread.addressed.length > 0 ? "count" : "count plain"}>
      {mentions > 0 && <span aria-hidden="true">@ </span>}
      {unread.count}
      <span class="unseen"> unread{mentions > 0 && `, of which ${mentions} mention you`}</span>
    </span>
  );
}
