/** The unsent request of a thread, which the browser stores. */
import type { ArtifactPart } from "../../../shared/messaging/contract/parts.ts";
import { useSaved } from "../conversations/saved.ts";
import { threadPath } from "./links.ts";
import type { ThreadRef } from "./threads.ts";

export type Draft = {
  readonly text: string;
  /** They have been uploaded, and only `filesFor` can read them. */
  readonly files: readonly ArtifactPart[];
  readonly filesFor?: string;
  /** The recipient that it was written for. */
  readonly to?: string;
  /** The idempotency key. It changes with every edit. */
  readonly key: string;
};

export type SavedDraft = {
  readonly draft: Draft;
  /** `change` gets the latest draft, which can be newer than `draft`. */
  readonly edit: (change: (latest: Draft) => Partial<Draft>) => void;
  readonly clear: () => void;
};

const EMPTY: Draft = { text: "", files: [], key: "" };

export const isBlank = ({ text, files }: Draft): boolean => text.trim() === "" && files.length === 0;

/** Without a thread, it is the draft that will start one. */
export function useRequestDraft(thread?: ThreadRef): SavedDraft {
  const [draft, save, latest] = useSaved(`draft ${thread ? threadPath(thread) : "new thread"}`, EMPTY);
  return {
    draft,
    edit: (change) => {
      const next = { ...latest(), ...change(latest()), key: crypto.randomUUID() };
      save(next.text === "" && next.files.length === 0 ? EMPTY : next);
    },
    clear: () => save(EMPTY),
  };
}
