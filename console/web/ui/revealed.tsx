/** Text in which every hidden character is a marked escape. */
import type { VNode } from "preact";
import { splitHidden } from "./hidden.ts";

/** Beyond this, the escapes are plain text, because each mark is an element. */
const MAX_PARTS = 200;

export function Revealed({ text }: { text: string }): VNode {
  const parts = splitHidden(text);
  if (parts.length > MAX_PARTS) return <>{parts.join("")}</>;
  return <>{parts.map((part, index) => (index % 2 === 0 ? part : <mark title="Hidden character">{part}</mark>))}</>;
}
