/** A thread of requests to one agent or role, and the box for its next request. */
import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { useActivity } from "../conversations/activity.ts";
import type { Me } from "../data/api.ts";
import { useParam } from "../data/router.ts";
import { Empty, Loaded } from "../ui/elements.tsx";
import { Feed } from "../ui/feed.tsx";
import { clock } from "../ui/format.ts";
import { RequestComposer } from "./composer.tsx";
import { Body, Exchange, Row } from "./exchange.tsx";
import { recipientOf } from "./links.ts";
import { lastSentId } from "./sent.ts";
import { type Thread, type ThreadRef, findThread } from "./threads.ts";

const PAGE_SIZE = 50;

/** Returns undefined while the threads load, and if this one has no stored request. */
export function useThread(name: ThreadRef | undefined): Thread | undefined {
  const { threads } = useActivity();
  return name && threads && findThread(threads, name);
}

type Props = { me: Me; name: ThreadRef; placeholder?: string; hasFocus?: boolean };

export function RequestThread({ me, name, ...composer }: Props): VNode {
  const { threads, sent } = useActivity();
  const thread = useThread(name);
  const [linked, link] = useParam("at");
  const [sentCount, setSentCount] = useState(0);
  const sentId = lastSentId.use();
  const isLoading = sent.data?.isLoading !== false;
  const awaitsFirst = thread === undefined && (isLoading || (sentId !== undefined && !sent.data.requests.has(sentId)));
  const showEnd = (): void => {
    if (linked !== "") link("");
    setSentCount((count) => count + 1);
  };
  return (
    <>
      <Loaded live={{ data: awaitsFirst ? undefined : threads, error: sent.error }}>
        {() =>
          thread ? (
            <Exchanges
              key={`${sentCount} ${linked} ${isLoading}`}
              me={me}
              thread={thread}
              linked={linked}
              isLoading={isLoading}
            />
          ) : (
            <Empty icon="conversations" title="No requests in this thread">
              Ask {recipientOf(name, me)} below. Requests are kept for seven days after their answer.
            </Empty>
          )
        }
      </Loaded>
      <RequestComposer {...composer} thread={name} followUpIn={thread?.latest.status.thread} onSent={showEnd} />
    </>
  );
}

type ExchangesProps = { me: Me; thread: Thread; linked: string; isLoading: boolean };

function Exchanges({ me, thread, linked, isLoading }: ExchangesProps): VNode {
  useMarkRead(thread);
  const { earlier, requests, hasExpiredRequests } = thread;
  const ids = [...earlier, ...requests].map(({ id }) => id);
  const lastPage = Math.max(0, ids.length - PAGE_SIZE);
  const [first, setFirst] = useState(ids.includes(linked) ? Math.min(lastPage, ids.indexOf(linked)) : lastPage);
  const shown = new Set(ids.slice(Math.min(first, lastPage)));
  return (
    <Feed label="Requests">
      {shown.size < ids.length ? (
        <button class="more" onClick={() => setFirst(Math.max(0, first - PAGE_SIZE))}>
          Older requests
        </button>
      ) : isLoading ? (
        <p class="muted loading">Looking for earlier requests…</p>
      ) : (
        hasExpiredRequests && (
          <p class="notice neutral expired">
            This thread's earlier requests have expired after seven days.
            {earlier.length > 0 && " What is left of them is shown first."}
          </p>
        )
      )}
      {earlier
        .filter(({ id }) => shown.has(id))
        .map((message) => (
          <Row key={message.seq} isAnswer={message.from !== me.id} isLinked={message.id === linked}>
            <div class="row">
              <strong>
                <bdi>{message.from === me.id ? "You" : message.sender}</bdi>
              </strong>
              <small>{clock(message.at)}</small>
            </div>
            <Body content={message} />
          </Row>
        ))}
      {requests
        .filter(({ id }) => shown.has(id))
        .map((request) => (
          <Exchange key={request.id} me={me} recipient={thread} request={request} isLinked={request.id === linked} />
        ))}
    </Feed>
  );
}

/** A thread's results count as read once it has been open in a visible tab. */
function useMarkRead(thread: Thread): void {
  const activity = useActivity();
  useLayoutEffect(() => {
    const mark = (): void => {
      if (!document.hidden) activity.markThreadRead(thread);
    };
    mark();
    document.addEventListener("visibilitychange", mark);
    return () => document.removeEventListener("visibilitychange", mark);
  }, [activity]);
}
