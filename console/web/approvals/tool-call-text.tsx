/** An agent's permission request as plain lines. */
import type { VNode } from "preact";
import { diffLines } from "../../../shared/core/contract/diff-lines.ts";
import { Revealed } from "../ui/revealed.tsx";

export function ToolCallText({ text }: { text: string }): VNode {
  return (
    <pre class="tool-call">
      {diffLines(text).map((line, index) => (
        <span key={index} data-line={line.kind}>
          <Revealed text={`${line.text}\n`} />
        </span>
      ))}
    </pre>
  );
}
