/** A thread of requests to one agent or role, each with its answer. */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { RequestView } from "../../server/stream/request.ts";
import { ERASED } from "../../../shared/requests/contract/erased.ts";
import { Files } from "../conversations/files.tsx";
import { type Me, call } from "../data/api.ts";
import { useAction, useLive } from "../data/live.ts";
import { pathOf } from "../data/router.ts";
import { Badge, Empty, Json, Problem } from "../ui/elements.tsx";
import { Feed } from "../ui/feed.tsx";
import { clock, shortId } from "../ui/format.ts";
import { Markdown } from "../ui/markdown.tsx";
import { RequestComposer } from "./composer.tsx";
import { Peers } from "./peers.tsx";
import {
  type SentRequest,
  type ThreadRef,
  recipientOf,
  requestsIn,
  useErase,
  useSentRequests,
  useShownReplies,
} from "./threads.ts";

export function RequestThread({ me, thread }: { me: Me; thread: ThreadRef }): VNode {
  const [all, add] = useSentRequests();
  const requests = requestsIn(thread, all);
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

export function Exchange({ me, request }: { me: Me; request: SentRequest }): VNode {
  const { id, at, text, files, thread, isErased = false } = request;
  // A result is final, so only an open request is followed or loaded again.
  const [isFollowed, setFollowed] = useState(false);
  const load = async (previous?: RequestView) => (previous && !isOpen(previous) ? previous : call("request", { id }));
  const apply = (view: RequestView, payload: unknown) => (isOpen(view) ? (payload as RequestView) : view);
  const { data, error } = useLive(id, load, isFollowed ? [`request:${id}`] : [], { apply });
  useEffect(() => setFollowed(data !== undefined && isOpen(data)), [data]);
  const eraseOwnCopy = useErase();
  useEffect(() => {
    if (!isErased && data?.status.state === "cancelled" && data.status.text === ERASED) eraseOwnCopy(id);
  }, [data]);
  return (
    <>
      <article class="message">
        <div class="grow">
          <div class="row">
            <strong>You</strong>
            <small>{clock(at)}</small>
          </div>
          {isErased ? <p class="muted">This request has been erased.</p> : <Markdown text={text} />}
          <Files files={files} />
        </div>
      </article>
      <article class="message answer" aria-busy={isFollowed}>
        <div class="grow">
          {data ? (
            <Answer
              me={me}
              view={data}
              sender={data.status.agent ? shortId(data.status.agent, me) : recipientOf(thread, me)}
            />
          ) : (
            <Problem error={error} />
          )}
        </div>
      </article>
    </>
  );
}

function Answer({ me, view, sender }: { me: Me; view: RequestView; sender: string }): VNode {
  const { id, state, text, value, files, conversationLost, conversationShortened, replyId, usage } = view.status;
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
        {me.actsAsOperator && (
          <a class="tree-link" href={pathOf("requests", id)}>
            Request tree
          </a>
        )}
      </div>
      {me.actsAsOperator && (isOpen(view) || (usage?.requests ?? 1) > 1) && <Peers me={me} id={id} />}
      <Problem error={cancel.error} />
      {conversationLost && <p class="notice warn">The agent no longer had this thread's earlier conversation.</p>}
      {conversationShortened && (
        <p class="notice warn">The conversation was too long, so the agent's model saw only a part of it.</p>
      )}
      <Markdown text={isOpen(view) ? view.draft : text} />
      <Json value={value} />
      <Files files={files} />
    </>
  );
}
