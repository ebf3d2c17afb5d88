/** A run's steps on a shared time axis. Only the rows near the viewport are rendered. */
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Run } from "../../../shared/workflows/client/index.ts";
import { toneOf, useNow } from "../ui/elements.tsx";
import { duration } from "../ui/format.ts";
import { PROGRAM_KEY, type Row, waitsFor } from "./steps.ts";

const ROW_PX = 34;
const SPARE_ROWS = 10;
const MOVES: Readonly<Record<string, number>> = {
  ArrowDown: 1,
  ArrowUp: -1,
  PageDown: 15,
  PageUp: -15,
  End: Infinity,
  Home: -Infinity,
};

type Props = { run: Run; rows: readonly Row[]; selected: Row | undefined; onSelect: (key: string) => void };

export function Timeline({ run, rows, selected, onSelect }: Props): VNode {
  const list = useRef<HTMLDivElement>(null);
  const [topRow, setTopRow] = useState(0);
  const now = useNow();
  const selectedAt = rows.findIndex(({ key }) => key === selected?.key);
  useLayoutEffect(() => {
    const element = list.current as HTMLDivElement;
    if (selectedAt < 0) return;
    // Scroll just far enough to show the selected row.
    const top = selectedAt * ROW_PX;
    element.scrollTop = Math.min(top, Math.max(element.scrollTop, top + ROW_PX - element.clientHeight));
  }, [selected?.key]);
  const onKeyDown = (event: KeyboardEvent): void => {
    const move = MOVES[event.key];
    if (move === undefined) return;
    event.preventDefault();
    onSelect(rows[Math.max(0, Math.min(rows.length - 1, selectedAt + move))]?.key ?? "");
  };
  const axis = axisOf(rows, run.endedAt ?? now);
  const first = Math.max(0, topRow - SPARE_ROWS);
  const visible = rows.slice(first, topRow + Math.ceil(innerHeight / ROW_PX) + SPARE_ROWS);
  return (
    <div class="card timeline">
      <div class="step axis" aria-hidden="true">
        <span>Step</span>
        <span class="ticks">
          <span>0</span>
          <span>{duration(axis.span / 2)}</span>
          <span>{duration(axis.span)}</span>
        </span>
        <span>Duration</span>
      </div>
      <div
        ref={list}
        role="listbox"
        aria-label="Steps"
        tabIndex={0}
        aria-activedescendant={selected && visible.includes(selected) ? `step-${selected.index}` : undefined}
        onKeyDown={onKeyDown}
        onScroll={(event) => setTopRow(Math.floor(event.currentTarget.scrollTop / ROW_PX))}
      >
        <div style={{ height: `${rows.length * ROW_PX}px`, paddingTop: `${first * ROW_PX}px` }}>
          {visible.map((row, offset) => (
            <div
              key={row.key}
              id={`step-${row.index}`}
              class={`step ${row.setback ? "warn" : toneOf(row.state)}`}
              style={{ height: `${ROW_PX}px` }}
              role="option"
              aria-selected={row === selected}
              aria-posinset={first + offset + 1}
              aria-setsize={rows.length}
              onClick={() => onSelect(row.key)}
            >
              <Cells row={row} axis={axis} />
            </div>
          ))}
        </div>
      </div>
    </div>
  );
}

type Axis = { readonly start: number; readonly span: number; readonly now: number };

/** The axis ends soon after the last change, so that a wait of days does not squeeze all other steps to nothing. */
function axisOf(rows: readonly Row[], now: number): Axis {
  const start = Math.min(...rows.map(({ startedAt }) => startedAt));
  const settled = Math.max(...rows.map(({ startedAt, endedAt = startedAt }) => endedAt)) - start;
  const isOpen = rows.some(({ state }) => state === "pending");
  return { start, now, span: Math.max(1, isOpen ? settled * 1.25 || now - start : settled) };
}

const MARKS = { ok: "✓", pending: "●", failed: "✕", refused: "✕", cancelled: "–" };

function Cells({ row, axis: { start, span, now } }: { row: Row; axis: Axis }): VNode {
  const { kind, name, branch, depth, state, setback, startedAt, endedAt = now } = row;
  const percent = (ms: number): string => `${Math.max(0, (100 * ms) / span)}%`;
  return (
    <>
      <span class="clip" style={{ paddingLeft: `${Math.min(depth, 6) * 18}px` }}>
        <span class="mark" role="img" aria-label={setback ?? state}>
          {setback ? "!" : MARKS[state]}
        </span>
        {branch && <code>{branch}</code>} {name ?? kind} <small>{setback ?? (name && kind)}</small>
      </span>
      <span class="track">
        <span
          class={`bar ${setback ? "setback" : state}`}
          title={state === "pending" ? waitsFor(row) : undefined}
          style={{ left: percent(startedAt - start), right: state === "pending" ? 0 : percent(start + span - endedAt) }}
        />
      </span>
      <small>{row.key !== PROGRAM_KEY && duration(endedAt - startedAt)}</small>
    </>
  );
}
