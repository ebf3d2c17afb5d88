/** A search result's text, with its matches highlighted. */
import type { VNode } from "preact";
import type { Snippet } from "../../server/search-terms.ts";

export function Marked({ snippet }: { snippet: Snippet }): VNode {
  return <>{snippet.map((part, index) => (index % 2 === 1 ? <mark key={index}>{part}</mark> : part))}</>;
}
