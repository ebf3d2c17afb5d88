/** The list of a change's files, and their diffs with the user's comments. */
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { ReviewFinding } from "../../../contract/review.ts";
import { type Comment, placeOf, quoteOf } from "./comments.ts";
import { FileMarks, FileName, FileView, type NotRun } from "./diff.tsx";
import { LineFinding, findingsByRow } from "./line-findings.tsx";
import { type FileDiff, countLines } from "./patch.ts";

/** How many lines are shown at first, of one file and in all, and how many more on request. */
const FILE_LINES = 1000;
const TOTAL_LINES = 3000;
const MORE_LINES = 2000;

type Props = {
  files: readonly FileDiff[];
  /** How many lines of each file are shown. */
  limits: readonly number[];
  onLimits: (limits: number[]) => void;
  comments: readonly Comment[];
  onComments: (comments: Comment[]) => void;
  findings: readonly ReviewFinding[];
  notRun: NotRun;
};

/** The lines that have a comment or a finding are always among the first ones shown. */
export function firstLimits(
  files: readonly FileDiff[],
  comments: readonly Comment[],
  findings: readonly ReviewFinding[] = [],
): number[] {
  let left = TOTAL_LINES;
  return files.map((file, index) => {
    const limit = Math.min(countLines(file), FILE_LINES, left);
    left -= limit;
    const commented = comments.filter((comment) => comment.file === index).map(({ row }) => row);
    return Math.max(limit, ...[...commented, ...findingsByRow(file, findings).keys()].map((row) => row + 1));
  });
}

export function Files({ files, limits, onLimits, comments, onComments, findings, notRun }: Props): VNode {
  const [focused, setFocused] = useState<string>();
  const view = (file: FileDiff, index: number): VNode => {
    const own = new Map(comments.filter((each) => each.file === index).map((each) => [each.row, each]));
    const open = (row: number): void => {
      const line = file.hunks.flat()[row];
      setFocused(`${index} ${row}`);
      if (line === undefined || own.has(row)) return;
      onComments([...comments, { file: index, row, place: placeOf(file.path, line), quote: quoteOf(line), text: "" }]);
    };
    const found = findingsByRow(file, findings);
    const below = (row: number): (VNode | undefined)[] => [
      ...(found.get(row) ?? []).map((finding) => <LineFinding finding={finding} />),
      commentAt(row),
    ];
    const commentAt = (row: number): VNode | undefined => {
      const comment = own.get(row);
      const replace = (...next: Comment[]): void => onComments([...comments.filter((c) => c !== comment), ...next]);
      return comment && <CommentBox comment={comment} isFocused={focused === `${index} ${row}`} onChange={replace} />;
    };
    const limit = limits[index] ?? 0;
    const rest = countLines(file) - limit;
    return (
      <FileView
        key={index}
        id={`file-${index}`}
        file={file}
        limit={limit}
        below={below}
        onComment={open}
        notRun={notRun}
      >
        {rest > 0 && (
          <div class="file-note notice warn row">
            <span class="grow">Lines not shown yet: {rest.toLocaleString()}</span>
            <button onClick={() => onLimits(limits.with(index, limit + MORE_LINES))}>
              Show {Math.min(rest, MORE_LINES).toLocaleString()} more
            </button>
          </div>
        )}
      </FileView>
    );
  };
  return (
    <div class="files">
      <div class="file-list card" role="group" aria-label="Changed files">
        {files.map((file, index) => (
          <button key={index} onClick={() => document.getElementById(`file-${index}`)?.scrollIntoView()}>
            <FileName file={file} />
            <FileMarks file={file} notRun={notRun} />
          </button>
        ))}
      </div>
      <div class="stack">{files.map(view)}</div>
    </div>
  );
}

type CommentProps = { comment: Comment; isFocused: boolean; onChange: (...replacement: Comment[]) => void };

function CommentBox({ comment, isFocused, onChange }: CommentProps): VNode {
  const input = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => {
    if (isFocused) input.current?.focus();
  }, [isFocused]);
  return (
    <div class="comment">
      <textarea
        ref={input}
        aria-label={`Comment on ${comment.place}`}
        placeholder="What should change here?"
        value={comment.text}
        onInput={(event) => onChange({ ...comment, text: event.currentTarget.value })}
      />
      <div class="row">
        <small class="grow">Sent when you request changes</small>
        <button class="quiet" onClick={() => onChange()}>
          Remove comment
        </button>
      </div>
    </div>
  );
}
