/** An agent's permission request that changes files. */
import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { ToolCallText } from "../../../../console/web/approvals/tool-call-text.tsx";
import { FileView } from "./diff.tsx";
import { parseToolCall } from "./patch.ts";

export function ToolCallDiff({ text }: { text: string }): VNode {
  const parts = useMemo(() => parseToolCall(text), [text]);
  return (
    <>{parts.map((part) => (typeof part === "string" ? <ToolCallText text={part} /> : <FileView file={part} />))}</>
  );
}
