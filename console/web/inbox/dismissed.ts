/** What the user has dismissed from the inbox. Read marks store it, so it holds in every browser. */
import type { ReadMark } from "../../../shared/requests/contract/own-state.ts";
import type { Concern } from "../../server/api/inbox.ts";
import { ALL, type Marks, isCovered } from "../conversations/unread.ts";
import { groupKey } from "./group.ts";

export type Dismissable = Pick<Concern, "key" | "at" | "schedule" | "hasEnded">;

/** More rows than this get one mark together, so that they cannot push other marks out. */
const MAX_SEPARATE = 100;

const ownName = (row: Dismissable): string => `dismissed ${groupKey(row)}`;
/** A key starts with its kind, as in `run/ID`. */
const nameOfKind = ({ key }: Dismissable): string => `dismissed ${key.split("/")[0]}/${ALL}`;

export const isDismissed = (row: Dismissable, marks: Marks): boolean =>
  row.hasEnded && [ownName(row), nameOfKind(row)].some((name) => isCovered({ at: row.at ?? 0 }, marks.get(name)));

/** Give it one row, or all the rows of a section. A schedule's row stands for its earlier failures too. */
export function dismissalMarks(rows: readonly Dismissable[]): ReadMark[] {
  const nameOf = rows.length > MAX_SEPARATE ? nameOfKind : ownName;
  return rows.map((row) => ({ name: nameOf(row), at: row.at ?? 0 }));
}
