/** Code with syntax colours. It appears as plain text at once, and is coloured when the grammars have loaded. */
import type { ComponentChildren, VNode } from "preact";
import { useEffect, useMemo } from "preact/hooks";
import { createStore } from "../data/store.ts";
import "../styles/code.css";
import type { Token, tokenise } from "./code-tokens.ts";

const loaded = createStore<{ readonly tokenise?: typeof tokenise }>({});

/** Returns the tokens of each line. `language` is a name or a file extension, such as `python` or `ts`. */
export function useTokens(text: string, language = ""): Token[][] {
  const grammars = loaded.use();
  const isNeeded = language !== "" && grammars.tokenise === undefined;
  useEffect(() => {
    // Without the grammars, the code stays readable.
    if (isNeeded) void import("./code-tokens.ts").then(loaded.set, () => undefined);
  }, [isNeeded]);
  return useMemo(
    () => grammars.tokenise?.(text, language) ?? text.split("\n").map((line) => [{ text: line }]),
    [grammars, text, language],
  );
}

export const renderTokens = (tokens: readonly Token[]): ComponentChildren =>
  tokens.map(({ text, kind }) => (kind === undefined ? text : <span class={kind}>{text}</span>));

export function Code({ text, language }: { text: string; language?: string | undefined }): VNode {
  return <pre>{useTokens(text, language).map((line, index) => [index > 0 && "\n", renderTokens(line)])}</pre>;
}
