/** The user's read marks, which the space stores. A new mark counts at once, and is sent until it has been stored. */
import { useMemo, useState } from "preact/hooks";
import type { ReadMark } from "../../../shared/requests/contract/own-state.ts";
import { mergeMarks } from "../../../shared/requests/read-marks.ts";
import { call } from "../data/api.ts";
import { type Live, useLive, useQuery } from "../data/live.ts";
import type { Marks } from "./unread.ts";

export type ReadMarks = Live<Marks> & { readonly add: (marks: readonly ReadMark[]) => void };

const NONE: readonly ReadMark[] = [];

export function useReadMarks(): ReadMarks {
  const stored = useQuery("readMarks", {}, ["read-marks"]);
  const [added, setAdded] = useState(NONE);
  const [unsaved, setUnsaved] = useState(NONE);
  const save = async (): Promise<void> => {
    if (unsaved.length === 0) return;
    await call("readMarks", { add: [...unsaved] }, { topics: ["read-marks"] });
    setUnsaved((current) => (current === unsaved ? NONE : current));
  };
  const saving = useLive(JSON.stringify(unsaved), save, []);
  return useMemo(() => {
    // If the stored marks cannot be read, too much counts as unread, and not too little.
    const known = stored.data ?? (stored.error && NONE);
    return {
      data: known && new Map(mergeMarks(known, added).map((mark) => [mark.name, mark])),
      error: stored.error ?? saving.error,
      add: (marks) => {
        if (marks.length === 0) return;
        for (const set of [setAdded, setUnsaved]) set((current) => mergeMarks(current, marks));
      },
    };
  }, [stored, added, saving.error]);
}
