/** Collects what needs the user, for the inbox and for the counts in the navigation and the title. */
import { type VNode, createContext } from "preact";
import { useContext, useEffect } from "preact/hooks";
import type { Concern } from "../../server/api/inbox.ts";
import { ActivityContext, useActivity, useActivitySource } from "../conversations/activity.ts";
import { type Me, type Result, call } from "../data/api.ts";
import { type Live, useLive } from "../data/live.ts";
import { useDismissedInBrowser } from "../migrations/browser-storage.ts";
import type { Thread } from "../requests/threads.ts";
import type { Parent } from "../ui/elements.tsx";
import { capitalise } from "../ui/format.ts";
import { dismissalMarks, isDismissed } from "./dismissed.ts";
import { type Gap, gapsOf } from "./gaps.ts";
import { groupConcerns } from "./group.ts";
import { threadsNeedingUser } from "./threads.tsx";

type Attention = {
  /** The nearest deadline first. */
  readonly approvals: Result<"approvals">;
  readonly threads: readonly Thread[];
  readonly runs: readonly Concern[];
  readonly agents: readonly Concern[];
  /** The problems of roles, agents and publications. Only the operator has any. */
  readonly requests: readonly Concern[];
  /** The daemons that do not answer. Only the operator has any. */
  readonly daemons: readonly Concern[];
  /** The above, and the unread mentions and direct messages. */
  readonly count: number;
  readonly isLoading: boolean;
  readonly gaps: readonly Gap[];
  readonly dismiss: (concerns: readonly Concern[]) => void;
};

type Runs = Result<"runConcerns">;

const AttentionContext = createContext<Attention | undefined>(undefined);
export const useAttention = (): Attention => useContext(AttentionContext) as Attention;

async function loadRuns(previous?: Runs | null): Promise<Runs> {
  const next = await call("runConcerns", { cursor: previous?.cursor });
  const failed = new Map([...(previous?.failed ?? []), ...next.failed].map((run) => [run.key, run]));
  return { ...next, failed: [...failed.values()] };
}

type Props = Parent & { me: Me; approvals: Live<Result<"approvals">> };

export function AttentionProvider({ me, approvals, children }: Props): VNode {
  const activity = useActivitySource(me);
  // An open space has no runs or managed agents.
  const hasWork = me.auth !== "open";
  const runs = useLive<Runs | null>(
    "",
    async (previous) => (hasWork ? loadRuns(previous) : null),
    hasWork ? ["runs"] : [],
  );
  const agents = useLive(
    "",
    async () => (hasWork ? call("agentConcerns", {}, { topics: ["agents"] }) : null),
    hasWork ? ["agents"] : [],
  );
  const requests = useLive(
    "",
    async () => (me.isOperator ? call("requestProblems", {}, { topics: ["request-problems"] }) : null),
    me.isOperator ? ["request-problems"] : [],
  );
  const daemons = useLive(
    "",
    async () => (me.actsAsOperator ? call("daemonProblems", {}, { topics: ["daemon-problems"] }) : null),
    me.actsAsOperator ? ["daemon-problems"] : [],
  );
  const { posts, direct, sent, marks } = activity;
  const hidden = new Set(useDismissedInBrowser());
  const isVisible = (concern: Concern): boolean =>
    !concern.hasEnded || (marks.data !== undefined && !isDismissed(concern, marks.data) && !hidden.has(concern.key));
  const visible = (concerns: readonly Concern[]): Concern[] =>
    groupConcerns(
      concerns
        .filter(isVisible)
        .toSorted((a, b) => Number(a.hasEnded) - Number(b.hasEnded) || (b.at ?? 0) - (a.at ?? 0)),
    );
  const lists = {
    approvals: (approvals.data ?? []).toSorted((a, b) => a.deadline - b.deadline),
    threads: threadsNeedingUser(activity),
    runs: visible([...(runs.data?.stuck ?? []), ...(runs.data?.failed ?? [])]),
    agents: visible(agents.data?.agents ?? []),
    requests: visible(requests.data?.concerns ?? []),
    daemons: visible(daemons.data ?? []),
  };
  const attention: Attention = {
    ...lists,
    count: [...Object.values(lists), ...activity.unread.map(({ addressed }) => addressed)].flat().length,
    ...gapsOf({ approvals, runs, agents, requests, daemons, posts, direct, sent, marks }),
    dismiss: (concerns) => marks.add(dismissalMarks(concerns)),
  };
  return (
    <ActivityContext.Provider value={activity}>
      <AttentionContext.Provider value={attention}>{children}</AttentionContext.Provider>
    </ActivityContext.Provider>
  );
}

export function Title({ section }: { section: string }): null {
  const { count } = useAttention();
  useEffect(() => {
    document.title = `${count > 0 ? `(${count}) ` : ""}${capitalise(section)} · Cotal`;
  }, [count, section]);
  return null;
}

export function SectionCount({ section }: { section: string }): VNode | null {
  const { count, approvals, requests, daemons } = useAttention();
  const health = requests.length + daemons.length;
  const { unread: conversations, threads = [], unreadOf } = useActivity();
  const unread = conversations.reduce((sum, each) => sum + each.count, threads.flatMap(unreadOf).length);
  const shown = { inbox: count, approvals: approvals.length, conversations: unread, health }[section] ?? 0;
  if (shown === 0) return null;
  return <span class={section === "conversations" ? "count plain" : "count"}>{shown > 99 ? "99+" : shown}</span>;
}
