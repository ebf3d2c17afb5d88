/** Collects what needs the user, for the inbox and for the counts in the navigation and the title. */
import { type VNode, createContext } from "preact";
import { answerBy } from "../../../shared/checkpoints/contract/deadline.ts";
import { useContext, useEffect } from "preact/hooks";
import type { Concern } from "../../server/api/inbox.ts";
import { ActivityContext, useActivity, useActivitySource } from "../conversations/activity.ts";
import { type Me, type Result, call } from "../data/api.ts";
import { type Live, type Topic, useLive } from "../data/live.ts";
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
  /** The other errors of `cotal doctor`. */
  readonly doctor: readonly Concern[];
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

/** Its data is null for anyone else. */
function useOperatorReport<T>(
  { isOperator }: Me,
  topic: Topic,
  load: (options: { topics: Topic[] }) => Promise<T>,
): Live<T | null> {
  const topics = isOperator ? [topic] : [];
  return useLive<T | null>("", async () => (isOperator ? load({ topics }) : null), topics);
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
  const requests = useOperatorReport(me, "request-problems", (options) => call("requestProblems", {}, options));
  const daemons = useOperatorReport(me, "daemon-problems", (options) => call("daemonProblems", {}, options));
  const doctor = useOperatorReport(me, "doctor-problems", (options) => call("doctorProblems", {}, options));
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
    approvals: (approvals.data ?? []).toSorted((a, b) => answerBy(a, Date.now()) - answerBy(b, Date.now())),
    threads: threadsNeedingUser(activity),
    runs: visible([...(runs.data?.stuck ?? []), ...(runs.data?.failed ?? [])]),
    agents: visible(agents.data?.agents ?? []),
    requests: visible(requests.data?.concerns ?? []),
    daemons: visible(daemons.data ?? []),
    // A daemon that is down fails many checks.
    doctor: daemons.data?.length === 0 ? visible(doctor.data ?? []) : [],
  };
  const attention: Attention = {
    ...lists,
    count: [...Object.values(lists), ...activity.unread.map(({ addressed }) => addressed)].flat().length,
    ...gapsOf({ approvals, runs, agents, requests, daemons, doctor, posts, direct, sent, marks }),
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
  const { count, approvals, requests, daemons, doctor } = useAttention();
  const health = requests.length + daemons.length + doctor.length;
  const { unread: conversations, threads = [], unreadOf } = useActivity();
  const unread = conversations.reduce((sum, each) => sum + each.count, threads.flatMap(unreadOf).length);
  const shown = { inbox: count, approvals: approvals.length, conversations: unread, health }[section] ?? 0;
  if (shown === 0) return null;
  return <span class={section === "conversations" ? "count plain" : "count"}>{shown > 99 ? "99+" : shown}</span>;
}
