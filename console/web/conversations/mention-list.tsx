/** Completes `@name` in a text area. The focus stays there, and `aria-activedescendant` names the chosen option. */
import type { RefObject, VNode } from "preact";
import { useId, useState } from "preact/hooks";
import { call } from "../data/api.ts";
import { useLive } from "../data/live.ts";
import { complete, completionsOf, typedMention } from "./mentions.ts";

type Completion = {
  readonly list: VNode;
  /** For the text area. */
  readonly attributes: object;
  /** Call it after each input. */
  readonly followCaret: () => void;
  /** Returns true if the list used the key. */
  readonly handleKey: (event: KeyboardEvent) => boolean;
};

export function useMentionCompletion(
  input: RefObject<HTMLTextAreaElement | null>,
  text: string,
  setText: (text: string) => void,
  senders: readonly string[],
): Completion {
  const id = useId();
  const [caret, setCaret] = useState<number>();
  const [chosen, choose] = useState<string>();
  const typed = caret === undefined ? undefined : typedMention(text, caret);
  const isTyping = typed !== undefined;
  const peers = useLive(String(isTyping), async () => (isTyping ? call("mentionNames", {}) : []), []);
  // A label of one word is the sender's verified name.
  const known = [...new Set(senders)].filter((name) => /^\w+$/.test(name)).map((name) => ({ name, label: name }));
  const options = isTyping ? completionsOf(typed, [...known, ...(peers.data ?? [])]) : [];
  const index = Math.max(
    0,
    options.findIndex(({ name }) => name === chosen),
  );
  const current = options[index];
  const close = (): void => setCaret(undefined);
  const accept = (name: string): void => {
    const element = input.current;
    if (element === null || caret === undefined) return;
    const next = complete(text, caret, name);
    element.value = next.text;
    element.setSelectionRange(next.caret, next.caret);
    setText(next.text);
    close();
  };
  const handleKey = (event: KeyboardEvent): boolean => {
    if (current === undefined) return false;
    const { key, shiftKey } = event;
    const step = { ArrowDown: 1, ArrowUp: -1 }[key];
    if (step !== undefined) choose(options.at((index + step) % options.length)?.name);
    else if ((key === "Enter" || key === "Tab") && !shiftKey) accept(current.name);
    else if (key === "Escape") close();
    else {
      if (/^(?:Arrow|Home|End|Page)/.test(key)) close();
      return false;
    }
    event.preventDefault();
    return true;
  };
  const list = (
    <>
      <span class="unseen" role="status">
        {current &&
          `${options.length} ${options.length === 1 ? "name" : "names"}. Arrow keys choose, Enter inserts, Escape closes.`}
      </span>
      {current && (
        <div class="card mentions" role="listbox" id={id} aria-label="People and agents">
          {options.map(({ name, label, role }, at) => (
            <div
              key={name}
              id={`${id}-${at}`}
              class="clip"
              role="option"
              aria-selected={at === index}
              onMouseDown={(event) => event.preventDefault()}
              onClick={() => accept(name)}
            >
              <strong>@{label}</strong> <small>{role}</small>
            </div>
          ))}
        </div>
      )}
    </>
  );
  return {
    list,
    attributes: {
      "aria-autocomplete": "list",
      "aria-haspopup": "listbox",
      "aria-controls": current && id,
      "aria-activedescendant": current && `${id}-${index}`,
      onBlur: close,
      onClick: close,
    },
    followCaret: () => {
      setCaret(input.current?.selectionStart);
      choose(undefined);
    },
    handleKey,
  };
}
