/** Counts unread messages from marks of how far the user has read. */

type Target = { readonly kind: "chat" | "dm"; readonly to: string };

/**
 * Sequences start again if a space is created again under its old name. With the time as well, an old mark does not
 * hide the new messages.
 */
export type Mark = { readonly seq: number; readonly at: number };
/** By `markKey`. */
export type Marks = Readonly<Record<string, Mark>>;

export type Entry = Target &
  Mark & {
    readonly isOwn: boolean;
    /** Present for a mention or a direct message. */
    readonly note?: { readonly sender: string; readonly text: string } | undefined;
  };

export type Unread = Target & {
  readonly count: number;
  readonly firstSeq: number;
  /** The unread mentions or direct messages, oldest first. */
  readonly addressed: readonly Entry[];
};

/** The page keeps only this many direct messages, the newest. */
export const MAX_DIRECT = 20_000;

/** As `to`, it stands for all conversations of a kind. */
export const ALL = "*";

export const markKey = ({ kind, to }: Target): string => `${kind} ${to}`;

export const isCovered = ({ seq, at }: Mark, mark: Mark | undefined): boolean =>
  mark !== undefined && seq <= mark.seq && at <= mark.at;

/** The entries of each conversation must be oldest first. The result is by `markKey`. */
export function countUnread(entries: readonly Entry[], marks: Marks): Map<string, Unread> {
  const isUnread = (entry: Entry): boolean =>
    !entry.isOwn && [entry.to, ALL].every((to) => !isCovered(entry, marks[markKey({ kind: entry.kind, to })]));
  const unread = new Map<string, Unread>();
  for (const [key, group] of Map.groupBy(entries.filter(isUnread), markKey)) {
    const [{ kind, to, seq }] = group as [Entry];
    unread.set(key, { kind, to, count: group.length, firstSeq: seq, addressed: group.filter(({ note }) => note) });
  }
  return unread;
}

/** Marks a conversation's entries as read, up to a sequence. */
export function withMark(marks: Marks, entries: readonly Entry[], target: Target, upToSeq: number): Marks {
  const key = markKey(target);
  const read = entries
    .filter(({ kind, to }) => kind === target.kind && [to, ALL].includes(target.to))
    .filter((entry) => entry.seq <= upToSeq || isCovered(entry, marks[key]));
  if (read.every((entry) => isCovered(entry, marks[key]))) return marks;
  // The old mark is not merged in, because it may be from an earlier space.
  const latest = (field: keyof Mark): number => read.reduce((max, entry) => Math.max(max, entry[field]), -Infinity);
  return { ...marks, [key]: { seq: latest("seq"), at: latest("at") } };
}
