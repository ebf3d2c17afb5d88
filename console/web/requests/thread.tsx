/** A thread of requests to one agent or role, each with its answer. */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { RequestView } from "../../server/stream/request.ts";
import { Files } from "../conversations/files.tsx";
import { type Me, call } from "../data/api.ts";
import { useAction, useLive } from "../data/live.ts";
import { Badge, Empty, Json, Problem } from "../ui/elements.tsx";
import { Feed } from "../ui/feed.tsx";
import { clock, shortId } from "../ui/format.ts";
import { Markdown } from "../ui/markdown.tsx";
import { RequestComposer } from "./composer.tsx";
import {
  type SentRequest,
  type ThreadRef,
  recipientOf,
  threadPath,
  useSentRequests,
  useShownReplies,
} from "./threads.ts";

export function RequestThread({ me, thread }: { me: Me; thread: ThreadRef }): VNode {
  const [all, add] = useSentRequests();
  const requests = all.filter((request) => threadPath(request.thread) === threadPath(thread));
  return (
    <>
      {requests.length === 0 ? (
        <Empty icon="conversations" title="No requests from this browser">
          Ask {recipientOf(thread, me)} below. The answer appears as it is written.
        </Empty>
      ) : (
        <Feed label="Requests">
          {requests.map((request) => (
            <Exchange key={request.id} me={me} request={request} />
          ))}
        </Feed>
      )}
      <RequestComposer thread={thread} onSent={add} />
    </>
  );
}

const isOpen = ({ status }: RequestView): boolean => status.state === "waiting" || status.state === "working";

function Exchange({ me, request }: { me: Me; request: SentRequest }): VNode {
  const { id, at, text, files, thread } = request;
  // A result is final, so only an open request is followed or loaded again.
  const [isFollowed, setFollowed] = useState(false);
  const load = async (previous?: RequestView) => (previous && !isOpen(previous) ? previous : call("request", { id }));
  const apply = (view: RequestView, payload: unknown) => (isOpen(view) ? (payload as RequestView) : view);
  const { data, error } = useLive(id, load, isFollowed ? [`request:${id}`] : [], { apply });
  useEffect(() => setFollowed(data !== undefined && isOpen(data)), [data]);
  return (
    <>
      <article class="message">
        <div class="grow">
          <div class="row">
            <strong>You</strong>
            <small>{clock(at)}</small>
          </div>
          <Markdown text={text} />
          <Files files={files} />
        </div>
      </article>
      <article class="message answer" aria-busy={isFollowed}>
        <div class="grow">
          {data ? (
            <Answer view={data} sender={data.status.agent ? shortId(data.status.agent, me) : recipientOf(thread, me)} />
          ) : (
            <Problem error={error} />
          )}
        </div>
      </article>
    </>
  );
}

function Answer({ view, sender }: { view: RequestView; sender: string }): VNode {
  const { id, state, text, value, files, conversationLost, replyId } = view.status;
  const cancel = useAction();
  const [shown, addShown] = useShownReplies();
  useEffect(() => {
    const mark = (): void => {
      if (replyId !== undefined && !document.hidden && !shown.includes(replyId)) addShown(replyId);
    };
    mark();
    document.addEventListener("visibilitychange", mark);
    return () => document.removeEventListener("visibilitychange", mark);
  }, [replyId]);
  return (
    <>
      <div class="row">
        <strong>
          <bdi>{sender}</bdi>
        </strong>
        <Badge state={state === "needs-input" ? "needs input" : state} />
        {isOpen(view) && (
          <button
            class="quiet"
            aria-disabled={cancel.isBusy}
            onClick={() => cancel.run(() => call("cancelRequest", { id }))}
          >
            Cancel request
          </button>
        )}
      </div>
      <Problem error={cancel.error} />
      {conversationLost && <p class="notice warn">The agent no longer had this thread's earlier conversation.</p>}
      <Markdown text={isOpen(view) ? view.draft : text} />
      <Json value={value} />
      <Files files={files} />
    </>
  );
}
