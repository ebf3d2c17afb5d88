/** One file of a diff, with syntax colours. Long lines wrap, so that nothing is out of sight to the right. */
import type { ComponentChildren, VNode } from "preact";
import { useMemo } from "preact/hooks";
import type { CheckLines, LineRange } from "../../../contract/evidence.ts";
import type { Token } from "../../../../console/web/ui/code-tokens.ts";
import { useTokens } from "../../../../console/web/ui/code.tsx";
import type { Parent } from "../../../../console/web/ui/elements.tsx";
import { hasHidden } from "../../../../console/web/ui/hidden.ts";
import { type FileDiff, type Line, countLines } from "./patch.ts";
import { Revealed } from "../../../../console/web/ui/revealed.tsx";

/** A row is a line's position in its file's diff. */
type Below = (row: number) => ComponentChildren;
/** The lines of a change that its tests did not run. */
export type NotRun = Readonly<CheckLines["notRun"]> | undefined;
type Props = Parent & {
  file: FileDiff;
  id?: string;
  limit?: number;
  below?: Below;
  onComment?: (row: number) => void;
  notRun?: NotRun;
};

const SIGNS = { added: "+", removed: "−", context: " ", remark: "" };

const NO_RANGES: readonly LineRange[] = [];

const rangesOf = (notRun: NotRun, file: FileDiff): readonly LineRange[] =>
  notRun?.find(({ path }) => path === file.path)?.ranges ?? NO_RANGES;

const withoutCr = ({ text }: Line): string => text.replace(/\r$/, "");

export function FileName({ file: { path, from } }: { file: FileDiff }): VNode {
  const name = from === undefined ? path : `${from} → ${path}`;
  return (
    <span class="path">
      <Revealed text={name.replaceAll("\n", "\\n")} />
    </span>
  );
}

export function Counts({ added, removed }: { added: number; removed: number }): VNode {
  return (
    <span class="counts">
      <ins>+{added}</ins> <del>−{removed}</del>
    </span>
  );
}

export function FileMarks({ file, notRun }: { file: FileDiff; notRun: NotRun }): VNode {
  const hasLinesNotRun = rangesOf(notRun, file).length > 0;
  return useMemo(
    () => (
      <span class="marks">
        {file.status && <span class="badge neutral">{file.status}</span>}
        {file.hunks.flat().some((line) => line.kind === "added" && hasHidden(withoutCr(line))) && (
          <span class="badge warn">hidden characters</span>
        )}
        {hasLinesNotRun && <span class="badge warn">lines not run</span>}
        {file.unshown && <span class="badge warn">not shown</span>}
        {file.hunks.length > 0 && <Counts added={countLines(file, "added")} removed={countLines(file, "removed")} />}
      </span>
    ),
    [file, hasLinesNotRun],
  );
}

/** Shows the first `limit` lines, and then `children`. */
export function FileView({ file, id, limit = Infinity, below, onComment, notRun, children }: Props): VNode {
  const language = file.path.split(/[./]/).at(-1) ?? "";
  const hunks = useMemo(() => {
    let end = 0;
    return file.hunks.flatMap((all) => {
      const start = (end += all.length) - all.length;
      return start < limit ? { start, lines: all.slice(0, limit - start) } : [];
    });
  }, [file, limit]);
  const open = ({ target }: MouseEvent): void => {
    const row = (target as Element).closest<HTMLElement>("[data-row]")?.dataset["row"];
    if (row !== undefined) onComment?.(Number(row));
  };
  return (
    <div class="diff" id={id} onClick={open} onKeyDown={moveFocus}>
      <div class="file-head">
        <FileName file={file} />
        <FileMarks file={file} notRun={notRun} />
      </div>
      {file.facts.length > 0 && <p class="file-note">{file.facts.join(" ")}</p>}
      {file.unshown && <p class="file-note notice warn">{file.unshown}</p>}
      {hunks.map((hunk) => (
        <Hunk
          key={hunk.start}
          {...hunk}
          language={language}
          notRun={rangesOf(notRun, file)}
          below={below}
          takesComments={onComment !== undefined}
        />
      ))}
      {children}
    </div>
  );
}

/** Tab stops at one line of each file, and the arrow keys move between its lines. */
function moveFocus(event: KeyboardEvent): void {
  const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
  if (step === undefined || !(event.target as Element).matches("[data-row]")) return;
  const buttons = [...(event.currentTarget as Element).querySelectorAll<HTMLElement>("[data-row]")];
  event.preventDefault();
  buttons[buttons.indexOf(event.target as HTMLElement) + step]?.focus();
}

type HunkProps = {
  start: number;
  lines: readonly Line[];
  language: string;
  notRun: readonly LineRange[];
  below: Below | undefined;
  takesComments: boolean;
};

function Hunk({ start, lines, language, notRun, below, takesComments }: HunkProps): VNode {
  const side = (name: "before" | "after"): string =>
    lines.flatMap((line) => (line[name] === undefined ? [] : withoutCr(line))).join("\n");
  const [oldText, newText] = useMemo(() => [side("before"), side("after")] as const, [lines]);
  const [oldTokens, newTokens] = [useTokens(oldText, language), useTokens(newText, language)];
  // Typing a comment renders the hunk again, and Preact skips the nodes that are the same objects.
  const rows = useMemo(() => {
    const [before, after] = [oldTokens.values(), newTokens.values()];
    return lines.map((line, index) => {
      const old = line.before === undefined ? undefined : before.next().value;
      const tokens = (line.after === undefined ? old : after.next().value) ?? [{ text: line.text }];
      const { after: number = 0 } = line;
      const range = notRun.find(({ first, last }) => first <= number && number <= last);
      return renderLine(line, tokens, takesComments ? start + index : undefined, range);
    });
  }, [lines, oldTokens, newTokens, takesComments, notRun]);
  return <div class="hunk">{rows.map((row, index) => [row, below?.(start + index)])}</div>;
}

function renderLine(
  { kind, text, before, after }: Line,
  tokens: readonly Token[],
  row: number | undefined,
  notRun: LineRange | undefined,
): VNode {
  const numbers = [<span data-number={before} />, <span data-number={after} />];
  const action = after === undefined ? `Comment on removed line ${before}` : `Comment on line ${after}`;
  const isPartly = notRun?.partly === true;
  const label = notRun ? `${action}, which the tests ${isPartly ? "ran only in part" : "did not run"}` : action;
  const isChanged = kind === "added" || kind === "removed";
  return (
    <div class="line" data-line={kind}>
      {row === undefined || kind === "remark" ? (
        <span class="numbers">{numbers}</span>
      ) : (
        <button type="button" class="numbers" data-row={row} tabIndex={row === 0 ? 0 : -1} aria-label={label}>
          {numbers}
        </button>
      )}
      <span class="sign">{SIGNS[kind]}</span>
      <span class="text">
        {tokens.map((token) => (
          <span class={token.kind}>
            <Revealed text={token.text} />
          </span>
        ))}
        {text.endsWith("\r") ? (
          <span class="ending">CRLF</span>
        ) : (
          isChanged && /[ \t]$/.test(text) && <span class="ending">trailing space</span>
        )}
      </span>
      {notRun && <span class="badge warn not-run">{isPartly ? "partly ran" : "not run"}</span>}
    </div>
  );
}
