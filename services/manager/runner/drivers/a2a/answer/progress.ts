/**
 * Joins the messages of `working` statuses, in which some frameworks send their answer. A2A does not say how they relate.
 * They can be pieces of a text, whole sentences, or each the whole text so far.
 */
import type { Part } from "@a2a-js/sdk";
import { textIn, textPart } from "../wire/parts.ts";
import type { Draft } from "./draft.ts";

export type Update = { readonly id: string; readonly parts: readonly Part[] };

const SENTENCE_END = /[.!?…]$/;
const SENTENCE_START = /^\p{Lu}\S* /u;
const JOINT_START = /^(?: |[.,;:!?。，！？](?:\s|$))/;
const LETTER = /\p{L}/u;
/** Languages without spaces have no other sign of a text that was split into tokens. */
const TOKENS = { minCount: 3, maxLength: 4 };

const BREAK = textPart("\n\n");

const isJoint = (previous: string, text: string): boolean => previous.endsWith(" ") || JOINT_START.test(text);

/** Whether the last of these messages is a piece of a longer text, and not a message of its own. */
export function endsWithPiece(texts: readonly string[]): boolean {
  const [previous, last] = [texts.at(-2), texts.at(-1) ?? ""];
  if (previous === undefined || last.startsWith(previous)) return false;
  if (isJoint(previous, last)) return true;
  if (SENTENCE_START.test(last)) return false;
  const tokens = texts.filter(({ length }) => length <= TOKENS.maxLength);
  const isMostlyTokens = tokens.length >= Math.max(TOKENS.minCount, texts.length / 2);
  return isMostlyTokens || texts.slice(1).some((text, index) => isJoint(texts[index] ?? "", text));
}

export class Progress {
  readonly #isAlwaysCumulative: boolean;
  #updates: Update[] = [];
  /** The text of each message so far, by its id. */
  readonly #textById = new Map<string, string>();
  #hasSharedIds = false;
  #parts: Part[] = [];
  #text = "";
  #lastText = "";
  /** How many texts in a row, from the first, have each begun with the one before. */
  #nested = 0;
  #texts = 0;

  constructor(isAlwaysCumulative: boolean) {
    this.#isAlwaysCumulative = isAlwaysCumulative;
  }

  /** The messages since the last tool call. */
  get updates(): readonly Update[] {
    return this.#updates;
  }

  get parts(): readonly Part[] {
    if (!this.#isCumulative()) return this.#parts;
    const others = this.#parts.filter(({ content }) => content?.$case !== "text");
    return [textPart(this.#lastText), ...others];
  }

  /** Returns false for a message that the server has sent twice. */
  add(update: Update, draft: Draft): boolean {
    const text = textIn(update.parts);
    if (this.#isRepeated(update.id, text)) return false;
    this.#updates.push(update);
    // ADK repeats a text in one piece after it has streamed it.
    if (this.#texts > 1 && text === this.#text) [this.#parts, this.#text] = [[], ""];
    const wasJoined = this.#text !== "" && !this.#isCumulative();
    const needsBreak = this.#text !== "" && SENTENCE_END.test(this.#lastText) && SENTENCE_START.test(text);
    const added = needsBreak ? [BREAK, ...update.parts] : update.parts;
    for (const part of added) this.#parts.push(part);
    if (text === "") return true;

    if (this.#nested === this.#texts && text.startsWith(this.#lastText)) this.#nested += 1;
    this.#texts += 1;
    this.#lastText = text;
    this.#text += textIn(added);
    if (this.#isCumulative()) draft.replace(text);
    else if (wasJoined) draft.append(textIn(added));
    else draft.replace(this.#text);
    return true;
  }

  clear(): void {
    [this.#updates, this.#parts] = [[], []];
    this.#text = this.#lastText = "";
    this.#nested = this.#texts = 0;
  }

  /** The pieces "1" and "10", or "ha" and "ha", can be nested by chance. */
  #isCumulative(): boolean {
    if (this.#isAlwaysCumulative) return this.#texts > 0;
    if (this.#texts < 2 || this.#nested < this.#texts) return false;
    const first = textIn(this.#updates.find(({ parts }) => textIn(parts) !== "")?.parts);
    if (first === this.#lastText) return first.trim().includes(" ");
    return this.#texts > 2 || LETTER.test(first);
  }

  /** Some servers give all pieces of a text one id, so an id identifies a message only where ids differ. */
  #isRepeated(id: string, text: string): boolean {
    if (id === "" || text === "") return false;
    const earlier = this.#textById.get(id);
    this.#textById.set(id, text);
    if (earlier !== undefined && earlier !== text) this.#hasSharedIds = true;
    return earlier === text && !this.#hasSharedIds && this.#textById.size > 1;
  }
}
