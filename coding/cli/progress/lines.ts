/** Formats stages for a terminal. Every text of a stage is escaped here. */
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { formatCost } from "../../../cli/agents/format.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { indented, oneLine } from "../../../cli/core/output/text.ts";
import type { Stage, TaskProgress } from "./stage.ts";

export type Layout = {
  readonly style: Output["style"];
  /** Undefined without a terminal, where a line has no mark and no padding. */
  readonly columns: number | undefined;
  /** Starts each stage's text, such as "Task api: ". */
  readonly prefix?: string;
};

const MARKS = {
  running: ["●", "cyan"],
  waiting: ["○", "yellow"],
  done: ["✓", "green"],
  warning: ["!", "yellow"],
  failed: ["✗", "red"],
  info: ["·", "dim"],
} as const;
const MAX_COLUMNS = 100;
const MAX_PLAIN_QUOTE_LENGTH = 200;
const MIN_QUOTE_LENGTH = 20;
const MAX_TEXT_LINES = 2;
const INDENT = "    ";

export const isFinal = ({ state }: Stage): boolean => state !== "running" && state !== "waiting";

function formatElapsed(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000));
  const minutes = Math.floor(seconds / 60);
  if (minutes === 0) return `${seconds} s`;
  return minutes < 60 ? `${minutes} min ${seconds % 60} s` : `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

/** Returns the time and the cost, where they are worth showing. */
function figuresOf({ state, startedAt, endedAt, cost, answeredBy }: Stage, now: number): string[] {
  const until = state === "running" ? now : endedAt;
  return [
    ...(until === undefined || answeredBy !== undefined ? [] : [formatElapsed(until - startedAt)]),
    ...(cost === undefined || cost.amount === 0 ? [] : [formatCost(cost)]),
  ];
}

const fit = (text: string, width: number): string => (text.length <= width ? text : keepStart(text, width - 1, "…"));
/** Agents write paragraphs, which must not pass for further stages. */
const flattened = (text: string): string => oneLine(text.trim().replaceAll(/\s+/g, " "));

function headline(stage: Stage, { style, columns, prefix = "" }: Layout, now: number): string {
  const { attempt, quote, resetsAt } = stage;
  const until = resetsAt === undefined ? "" : `, until ${formatResetTime(resetsAt)}`;
  const text = oneLine(`${prefix}${attempt === undefined ? "" : `${attempt}: `}`) + flattened(stage.text) + until;
  const quoted = (width: number): string => (quote === undefined ? "" : `: "${fit(flattened(quote), width)}"`);
  const figures = figuresOf(stage, now);
  if (columns === undefined)
    return `${text}${quoted(MAX_PLAIN_QUOTE_LENGTH)}${figures.length === 0 ? "" : ` (${figures.join(", ")})`}`;

  const [mark, colour] = MARKS[stage.state];
  const right = figures.map((figure) => `  ${figure}`).join("");
  // The last column stays empty, because some terminals wrap after it.
  const room = Math.min(columns, MAX_COLUMNS) - 1 - `${mark} `.length - right.length;
  const quotation = quoted(Math.max(MIN_QUOTE_LENGTH, room - `${text}: ""`.length));
  const padding = right === "" ? "" : " ".repeat(Math.max(0, room - text.length - quotation.length));
  return `${style(colour, mark)} ${text}${style("dim", quotation + padding + right)}`;
}

function formatResetTime(at: number): string {
  const isToday = new Date(at).toDateString() === new Date().toDateString();
  return new Date(at).toLocaleString(undefined, { timeStyle: "short", ...(!isToday && { dateStyle: "medium" }) });
}

/** Returns the lines of a stage that is printed for good. */
export function finalLines(stage: Stage, layout: Layout): string[] {
  const detail =
    stage.detail === undefined ? [] : [layout.style("dim", INDENT + indented(stage.detail, INDENT.length))];
  return [headline(stage, layout, stage.startedAt), ...detail];
}

/** Returns the lines of a stage that is redrawn. At most `maxDetails` of them are below its headline. */
export function liveLines(stage: Stage, layout: Layout, now: number, maxDetails: number): string[] {
  const { style, columns = MAX_COLUMNS } = layout;
  const { activity, output = "" } = stage;
  const line = (text: string): string => INDENT + fit(text, columns - 1 - INDENT.length);
  const said = (activity?.text ?? "").split("\n").filter((each) => each.trim() !== "");
  const details = [
    ...said.slice(-MAX_TEXT_LINES).map((text) => style("dim", line(`> ${flattened(text)}`))),
    ...(activity?.calls ?? []).map(({ title, state }) => {
      const text = line(`${state === "failed" ? "Failed: " : ""}${flattened(title)}`);
      return state === "running" ? text : style("dim", text);
    }),
    ...(output === "" ? [] : output.split("\n")).map((text) =>
      style("dim", line(oneLine(text.replaceAll("\t", "  ")))),
    ),
  ];
  return [headline(stage, layout, now), ...details.slice(Math.max(0, details.length - maxDetails))];
}

/** Names the keys that work for at least one of the tasks. */
export function keysLine(tasks: readonly TaskProgress[], { style }: Layout): string {
  const keys = [
    tasks.some(({ canMessage }) => canMessage) && "[m] message",
    tasks.some(({ canInterrupt }) => canInterrupt) && "[i] interrupt",
    tasks.some(({ canDiff }) => canDiff) && "[d] diff so far",
    "[Ctrl-C] leave it running",
  ];
  return style("dim", `  ${keys.filter(Boolean).join("  ")}`);
}
