/** The tags with which models mark their reasoning, if their server leaves it in the text. */

const XML_NAME = "(?:[a-z]{1,16}:)?(?:think|thinking|thoughts?|reasoning|reflection|analysis|scratchpad)";

/** Regular expressions for each opening tag and its closing tag, without capturing groups. */
const TAGS: readonly (readonly [opening: string, closing: string])[] = [
  [`<${XML_NAME}(?: [^<>\\n]{0,200})?(?<!/)>`, `</${XML_NAME} ?>`],
  // Magistral, Kimi, OpenThinker, Command, Gemma and gpt-oss.
  [String.raw`\[THINK\]`, String.raw`\[/THINK\]`],
  ["◁think▷", "◁/think▷"],
  [String.raw`<\|begin_of_thought\|>`, String.raw`<\|end_of_thought\|>`],
  [String.raw`<\|START_THINKING\|>`, String.raw`<\|END_THINKING\|>`],
  [String.raw`<\|channel>thought`, String.raw`<channel\|>`],
  [
    String.raw`(?:<\|start\|>assistant)?<\|channel\|>analysis`,
    String.raw`(?:<\|start\|>assistant)?<\|channel\|>final<\|message\|>`,
  ],
];

export const OPENING_TAG = TAGS.map(([opening]) => opening).join("|");
export const CLOSING_TAG = TAGS.map(([, closing]) => closing).join("|");

/** The starts of the opening tags that are not one pair of angle brackets. */
const LONG_OPENINGS = [
  "[think]",
  "◁think▷",
  "<|channel>thought",
  "<|channel|>analysis",
  "<|start|>assistant<|channel|>analysis",
];
const UNFINISHED_TAG = /^<[^<>\n]{0,240}$/;

/** Whether more characters could make `text` an opening tag. */
export const mayBecomeOpeningTag = (text: string): boolean =>
  UNFINISHED_TAG.test(text) || LONG_OPENINGS.some((tag) => tag.startsWith(text.toLowerCase()));

/** `<think>` and `</THINK>` have the same name. Some models nest blocks of different names. */
const nameOf = (tag: string): string => /^<\/?([a-z:]+)[ >]/i.exec(tag)?.[1]?.toLowerCase() ?? "";

/** Returns the position after the tag that closes `opening`, which ends at `from`. Undefined if there is none. */
export function endOfReasoning(text: string, opening: string, from: number): number | undefined {
  const closing = new RegExp(CLOSING_TAG, "gi");
  closing.lastIndex = from;
  for (let match = closing.exec(text); match !== null; match = closing.exec(text)) {
    if (nameOf(match[0]) === nameOf(opening)) return closing.lastIndex;
  }
  return undefined;
}
