/** The first page: a box to ask the team or start a task, and everything that needs the user, each with a link to its place. */
import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { answerBy, hasDeadline } from "../../../shared/checkpoints/contract/deadline.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import type { Approval } from "../../../shared/sdk/index.ts";
import type { Concern } from "../../server/api/inbox.ts";
import { runOf, sourceOf } from "../approvals/approvals.tsx";
import { useActivity } from "../conversations/activity.ts";
import { excerpt, messagePath, titleOf } from "../conversations/messages.ts";
import type { Unread } from "../conversations/unread.ts";
import type { Me } from "../data/api.ts";
import { staleQueries } from "../data/live.ts";
import { pathOf } from "../data/router.ts";
import { SearchBox } from "../search/search.tsx";
import { Badge, Empty, Header, ProblemBadge, useNow } from "../ui/elements.tsx";
import { clock, duration } from "../ui/format.ts";
import { application } from "../extension.ts";
import { useAttention } from "./attention.tsx";
import { Item, counted } from "./item.tsx";
import { StartBox } from "./start-box.tsx";
import { ThreadItem } from "./threads.tsx";

const SHOWN = 10;

export function Inbox({ me }: { me: Me }): VNode {
  const { approvals, threads, runs, agents, requests, daemons, doctor, count, isLoading, gaps } = useAttention();
  const { unread, unreadOf, posts, hasUnchecked, checkOlder, markAllRead } = useActivity();
  const hasUnread = unread.length > 0 || threads.some((thread) => unreadOf(thread).length > 0);
  const isStale = staleQueries.use().size > 0 || !me.isConnected;
  const conversations = (kind: Unread["kind"]): VNode[] =>
    unread
      .filter((each) => each.kind === kind && each.addressed.length > 0)
      .toSorted((a, b) => (b.addressed.at(-1)?.seq ?? 0) - (a.addressed.at(-1)?.seq ?? 0))
      .map((each) => <ConversationItem key={each.to} unread={each} me={me} />);
  return (
    <>
      <Header title="Inbox">
        {(hasUnread || hasUnchecked) && <button onClick={markAllRead}>Mark all messages read</button>}
        <SearchBox />
      </Header>
      <div class="page inbox">
        <Concerns title="Daemons that do not answer" concerns={daemons} />
        <StartBox me={me} />
        {gaps.map(({ text, isFault }) => (
          <p key={text} class={`notice ${isFault ? "warn" : "neutral"}`} role="status">
            {text}
          </p>
        ))}
        <Concerns title="Errors of the space" concerns={doctor} />
        <Concerns title="Problems with requests" concerns={requests} StateBadge={ProblemBadge} />
        <Section
          title="Approvals"
          items={approvals.map((item) => (
            <ApprovalItem key={item.id} item={item} />
          ))}
        />
        <Section
          title="Threads"
          items={threads.map((thread) => (
            <ThreadItem key={thread.id} thread={thread} me={me} />
          ))}
        />
        <Section title="Mentions" items={conversations("chat")} />
        <Section title="Direct messages" items={conversations("dm")} />
        <Concerns title="Failed and stuck runs" concerns={runs} />
        <Concerns title="Stuck agents" concerns={agents} />
        {hasUnchecked && (
          <div class="notice neutral row">
            <span class="grow">
              Only the latest {counted(posts.data?.posts.length ?? 0, "post")} were checked for mentions and counted as
              unread.
            </span>
            <button onClick={checkOlder}>Check older posts</button>
          </div>
        )}
        {isLoading ? (
          <p class="empty loading">Loading…</p>
        ) : count > 0 ? null : gaps.length > 0 || hasUnchecked || isStale ? (
          <Empty icon="inbox" title="Not everything could be checked">
            Nothing was found so far, but something may still need you.
          </Empty>
        ) : (
          <Empty icon="inbox" title="Nothing needs you">
            Approvals, answers, mentions, direct messages, failed runs and stuck agents appear here.
          </Empty>
        )}
      </div>
    </>
  );
}

function Section({
  title,
  items,
  action,
}: {
  title: string;
  items: VNode[];
  action?: ComponentChildren;
}): VNode | null {
  const [shown, setShown] = useState(SHOWN);
  if (items.length === 0) return null;
  return (
    <section aria-label={title}>
      <div class="row">
        <h2 class="grow">{title}</h2>
        {action}
      </div>
      <ul class="card items">{items.slice(0, shown)}</ul>
      {items.length > shown && (
        <button class="quiet" onClick={() => setShown(shown + 10 * SHOWN)}>
          Show more ({items.length - shown} left)
        </button>
      )}
    </section>
  );
}

function ApprovalItem({ item }: { item: Approval }): VNode {
  const { endpoint, approval } = item;
  const now = useNow();
  const deadline = answerBy(item, now);
  const due = deadline > now ? `${duration(deadline - now)} left` : "expiring";
  return (
    <Item
      href={pathOf("approvals", item.id)}
      title={runOf(item)?.workflow ?? sourceOf(item)}
      badge={
        <span class="badge warn">
          {endpoint === "manager" ? "permission" : application?.isChange(item) === true ? "change" : "checkpoint"}
        </span>
      }
      time={hasDeadline(deadline) ? due : "no deadline"}
    >
      {application?.isChange(item) === true ? <application.ChangeLine item={item} /> : keepStart(approval.prompt, 300)}
    </Item>
  );
}

function ConversationItem({ unread, me }: { unread: Unread; me: Me }): VNode {
  const { markRead } = useActivity();
  const { kind, addressed, firstSeq } = unread;
  const [first] = addressed;
  const title = titleOf(unread, me);
  return (
    <Item
      href={messagePath(unread, first?.seq ?? firstSeq)}
      title={title}
      badge={<span class="badge busy">{counted(addressed.length, kind === "dm" ? "message" : "mention")}</span>}
      time={first && clock(first.at)}
      action={
        <button class="quiet" aria-label={`Mark read: ${title}`} onClick={() => markRead(unread)}>
          Mark read
        </button>
      }
    >
      {kind === "chat" && (
        <>
          <bdi>{first?.note?.sender}</bdi>:{" "}
        </>
      )}
      {first?.note && excerpt(first.note)}
    </Item>
  );
}

type ConcernsProps = { title: string; concerns: readonly Concern[]; StateBadge?: typeof Badge };

function Concerns({ title, concerns, StateBadge = Badge }: ConcernsProps): VNode {
  const { dismiss } = useAttention();
  const ended = concerns.filter(({ hasEnded }) => hasEnded);
  const items = concerns.map((concern) => (
    <Item
      key={concern.key}
      href={concern.path}
      title={concern.name}
      badge={<StateBadge state={concern.state} />}
      time={concern.at && clock(concern.at)}
      action={
        concern.hasEnded && (
          <button class="quiet" aria-label={`Dismiss ${concern.name}`} onClick={() => dismiss([concern])}>
            Dismiss
          </button>
        )
      }
    >
      {concern.detail}
    </Item>
  ));
  const dismissAll = ended.length > 1 && (
    <button class="quiet" onClick={() => dismiss(ended)}>
      Dismiss all {ended.length} failures
    </button>
  );
  return <Section title={title} items={items} action={dismissAll} />;
}
