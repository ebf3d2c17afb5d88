/** A run's program, with one line marked. */
import type { VNode } from "preact";
import { useEffect, useRef } from "preact/hooks";
import type { Result } from "../data/api.ts";
import { renderTokens, useTokens } from "../ui/code.tsx";
import type { Place } from "./failure.ts";

export type Files = Result<"program">["files"];
export type Mark = Place & { readonly isFailure: boolean };

const CONTEXT_LINES = 2;

/** Shows the lines around the mark. */
export function Excerpt({ files, mark }: { files: Files; mark: Mark }): VNode | null {
  const found = files.find(({ file }) => file === mark.file);
  return found === undefined ? null : (
    <div>
      <h3>
        Line {mark.line} {mark.file && `of ${mark.file}`}
      </h3>
      <Lines text={found.source} mark={mark} around={mark.isFailure ? CONTEXT_LINES : 0} />
    </div>
  );
}

/** Shows every file, and scrolls to the mark. */
export function Program({ name, files, mark }: { name: string; files: Files; mark: Mark | undefined }): VNode {
  const element = useRef<HTMLDivElement>(null);
  useEffect(
    () => element.current?.querySelector(".current")?.scrollIntoView({ block: "center" }),
    [mark?.file, mark?.line],
  );
  return (
    <div class="stack" ref={element}>
      {files.map(({ file, source }) => (
        <div key={file}>
          {files.length > 1 && <h3>{file || name}</h3>}
          <Lines text={source} mark={mark?.file === file ? mark : undefined} around={Infinity} />
        </div>
      ))}
    </div>
  );
}

function Lines({ text, mark, around }: { text: string; mark: Mark | undefined; around: number }): VNode {
  // The compiler counts these as line breaks too.
  const lines = useTokens(text.trimEnd().replace(/\r\n|[\r\u2028\u2029]/g, "\n"), "ts");
  const marked = mark?.line ?? 0;
  const tone = mark?.isFailure ? "current bad" : "current busy";
  return (
    <pre class="source">
      {lines.map(
        (tokens, index) =>
          Math.abs(index + 1 - marked) <= around && (
            <span key={index} data-line={index + 1} class={index + 1 === marked ? tone : undefined}>
              <span>{renderTokens(tokens)}</span>
            </span>
          ),
      )}
    </pre>
  );
}
