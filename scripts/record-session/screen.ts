/** Reads what a terminal emulator shows, as rows of styled text. */
import type { IBufferCell, Terminal } from "@xterm/headless";

export const COLUMNS = 108;
export const ROWS = 36;

/** `colour` is an index in the 16 standard colours, or undefined for the default. */
export type Style = { readonly colour: number | undefined; readonly isBold: boolean; readonly isDim: boolean };
/** Adjacent characters of one style. */
export type Span = { readonly column: number; readonly style: Style; text: string };
export type Row = readonly Span[];
/** A screen, and how long it is shown. */
export type Frame = { readonly rows: readonly Row[]; durationMs: number };

const styleOf = (cell: IBufferCell): Style => ({
  colour: cell.isFgPalette() ? cell.getFgColor() : undefined,
  isBold: cell.isBold() !== 0,
  isDim: cell.isDim() !== 0,
});

export function readRows({ buffer: { active } }: Terminal): Row[] {
  return Array.from({ length: ROWS }, (_, row) => {
    const line = active.getLine(active.baseY + row);
    const spans: Span[] = [];
    const length = line?.translateToString(true).trimEnd().length ?? 0;
    for (let column = 0; column < length; column += 1) {
      const cell = line?.getCell(column);
      if (cell === undefined) break;
      const style = styleOf(cell);
      const text = cell.getChars() || " ";
      const last = spans.at(-1);
      if (last !== undefined && JSON.stringify(last.style) === JSON.stringify(style)) last.text += text;
      else spans.push({ column, style, text });
    }
    return spans;
  });
}
