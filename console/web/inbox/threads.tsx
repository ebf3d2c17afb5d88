/** The threads in the inbox: those with an agent's question, and those with results that the user has not seen. */
import type { VNode } from "preact";
import { type Activity, useActivity } from "../conversations/activity.ts";
import { excerpt } from "../conversations/messages.ts";
import type { Me } from "../data/api.ts";
import { recipientOf, threadPath } from "../requests/links.ts";
import { type Thread, lastActiveAt, needsInput, stateText, threadTitle } from "../requests/threads.ts";
import { Badge } from "../ui/elements.tsx";
import { clock } from "../ui/format.ts";
import { type Dismissable, dismissalMarks, isDismissed } from "./dismissed.ts";
import { Item } from "./item.tsx";

const questionOf = (thread: Thread): Dismissable => ({
  key: `question/${thread.id}`,
  at: lastActiveAt(thread),
  hasEnded: true,
});

/** A question stays, even once it has been read, until the user replies or dismisses it. Questions come first. */
export function threadsNeedingUser({ threads = [], marks: { data: marks }, unreadOf }: Activity): Thread[] {
  if (marks === undefined) return [];
  const questions = threads.filter((thread) => needsInput(thread) && !isDismissed(questionOf(thread), marks));
  return [...new Set([...questions, ...threads.filter((thread) => unreadOf(thread).length > 0)])];
}

export function ThreadItem({ thread, me }: { thread: Thread; me: Me }): VNode {
  const { marks, unreadOf, markThreadRead } = useActivity();
  const isQuestion = needsInput(thread);
  const { status } = isQuestion ? thread.latest : (unreadOf(thread).at(-1) ?? thread.latest);
  const [title, action] = [threadTitle(thread), isQuestion ? "Dismiss" : "Mark read"];
  const remove = (): void => {
    markThreadRead(thread);
    if (isQuestion) marks.add(dismissalMarks([questionOf(thread)]));
  };
  return (
    <Item
      href={threadPath(thread)}
      title={title}
      badge={<Badge state={stateText(status.state)} />}
      time={status.endedAt && clock(status.endedAt)}
      action={
        <button class="quiet" aria-label={`${action}: ${title}`} onClick={remove}>
          {action}
        </button>
      }
    >
      <bdi>{recipientOf(thread, me)}</bdi>
      {status.text !== "" && `: ${excerpt(status)}`}
    </Item>
  );
}
