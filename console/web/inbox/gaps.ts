/** Says which of the inbox's sources could not be read in full, so that an empty inbox is not taken for good news. */
import { MAX_DIRECT, MAX_REQUESTS } from "../conversations/unread.ts";

type Source<T = unknown> = {
  readonly data?: T | null | undefined;
  readonly error?: { readonly code?: string; readonly message: string } | undefined;
};

export type Sources = {
  readonly approvals: Source;
  readonly posts: Source<{ readonly unreadable: number }>;
  readonly direct: Source<{ readonly hasMore: boolean; readonly messages: readonly unknown[] }>;
  readonly sent: Source<{ readonly isLoading: boolean; readonly requests: { readonly size: number } }>;
  readonly marks: Source;
  readonly runs: Source<{ readonly isComplete: boolean }>;
  readonly agents: Source<{ readonly unreachable: number }>;
  readonly requests: Source<{ readonly gaps: readonly string[] }>;
  readonly daemons: Source;
  readonly doctor: Source;
};

/** A source that is denied is no fault, and gets a calmer colour. */
export type Gap = { readonly text: string; readonly isFault: boolean };

const NAMES: Readonly<Record<keyof Sources, readonly [name: string, capability?: string]>> = {
  approvals: ["Approvals", "approve"],
  posts: ["Mentions"],
  direct: ["Direct messages"],
  sent: ["Threads"],
  marks: ["Read marks"],
  runs: ["Runs", "run"],
  agents: ["Agents", "spawn"],
  requests: ["Requests"],
  daemons: ["Daemons"],
  doctor: ["Other errors"],
};

export function gapsOf(sources: Sources): { gaps: Gap[]; isLoading: boolean } {
  const { posts, direct, sent, runs, agents, requests } = sources;
  const gaps = Object.entries(NAMES).flatMap(([source, [name, capability]]): Gap[] => {
    const { error } = sources[source as keyof Sources];
    if (error?.code !== "permission-denied") return [];
    const reason = capability === undefined ? "you may not read them" : `you lack the ${capability} capability`;
    return [{ text: `${name} were not checked: ${reason}.`, isFault: false }];
  });
  const addIf = (isPartial: boolean, text: string): unknown => isPartial && gaps.push({ text, isFault: true });
  const failed = Object.entries(NAMES).flatMap(([source, [name]]) => {
    const { error } = sources[source as keyof Sources];
    return error === undefined || error.code === "permission-denied" ? [] : { name, reason: error.message };
  });
  for (const [reason, group] of Map.groupBy(failed, (each) => each.reason)) {
    const names = group.map(({ name }, index) => (index === 0 ? name : name.toLowerCase()));
    addIf(true, `${new Intl.ListFormat("en-GB").format(names)} could not be checked: ${reason}.`);
  }
  addIf(
    (agents.data?.unreachable ?? 0) > 0,
    "Some agents could not be checked, because their manager does not answer.",
  );
  for (const gap of requests.data?.gaps ?? []) addIf(true, `${gap.charAt(0).toUpperCase()}${gap.slice(1)}.`);
  addIf((posts.data?.unreadable ?? 0) > 0, "Some posts are unreadable, and were not checked for mentions.");
  addIf(runs.data?.isComplete === false, "More runs are stuck than are shown.");
  addIf(
    (direct.data?.messages.length ?? 0) >= MAX_DIRECT,
    `Only the latest ${MAX_DIRECT.toLocaleString()} direct messages were checked.`,
  );
  addIf(
    (sent.data?.requests.size ?? 0) >= MAX_REQUESTS,
    `Your threads show only your latest ${MAX_REQUESTS.toLocaleString()} requests.`,
  );
  const isPending = Object.values<Source>(sources).some(({ data, error }) => data === undefined && error === undefined);
  return { gaps, isLoading: isPending || direct.data?.hasMore === true || sent.data?.isLoading === true };
}
