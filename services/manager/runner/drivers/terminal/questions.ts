/**
 * Recognises a question on a terminal's screen, which typed text or Enter would answer. It knows common English forms,
 * and prefers a false alarm, which only delays a message, to a wrong answer.
 */
import { keepEnd } from "../../../../../shared/core/contract/shorten.ts";

/** Marks the cursor's position in the text of a screen. */
export const CURSOR = "\0";

export type Question = {
  readonly text: string;
  /** The cursor is on a later line, so the screen looks the same after an answer that is not echoed. */
  readonly isAbove: boolean;
};

const BORDERS = /[\u2500-\u259f]/g;
const MESSAGE = /\{"kind":[^\0]*"\}/;
/** What a program shows before the cursor when it is ready for a new line of input. */
const PROMPT = /[>❯›$#%]\s*$/;
const MAX_LINE_LENGTH = 300;
const NEAR_LINES = 6;

/** Questions that are recognised wherever they end a line. */
const EXPLICIT = [
  /\b(?:y(?:es)? ?[/|,] ?no?|no? ?[/|] ?y(?:es)?|y(?:es)? or no?)\b[^\s\])]*[\])]*(?: ?[[(][^\])]*[\])])?[\s?:>›»]*$/i,
  /\(Y\)es\b.*\(N\)o\b[^:]*:?$|\[Y\] ?(?:es|Yes)\b.*\[N\] ?(?:o|No)\b/i,
  /\? *[[(](?:y|n|yes|no)[\])][\s:]*$/i,
  /(?:^|[.!:] )(?:are you sure|really|continue|proceed|overwrite|delete|remove|(?:do you (?:really )?want|ok(?:ay)?) to)\b[^?]*\?$/i,
  /\b(?:press|hit) (?:the )?[<["']?(?:enter|return|any key)\b[>\]"']?(?: key)?(?: to (?!send|submit)| when | or |[\s.…:]*$)/i,
  /\b(?:password|passphrase|passcode|pin)\b[^:]*:$/i,
];
/** Questions that are recognised only directly before the cursor. */
const AT_CURSOR = [
  /^(?!.*\b(?:help|next)\b).*\S ?\?(?: *[[(][^\])]*[\])])?[\s:›»]*$/i,
  /^\? \S|[\])] ?:$|--More--|^\(END\)$/,
  /\b(?:user ?name|login|token|key|code|choice|choose|select\w*|option|number|value|confirm|continue|proceed)\b.*:$/i,
];
/** The key hints of a dialog. */
const HINT =
  /\benter (?:to )?(?:confirm|select|continue|submit|accept)\b|\buse (?:the )?arrow keys\b|\ballow once\b.*\breject\b/i;
const OPTION = /^(\s*)([❯›>●◉▶▸→➜] +|\(\*\) +)?(\[?\d+[.)\]] +)?(?=\S)/;

/** `screen` has one line per unwrapped line of the terminal, and contains `CURSOR`. */
export function findQuestion(screen: string): Question | undefined {
  const marked = screen.split("\n").map((line) => line.replace(MESSAGE, "…").replace(BORDERS, " "));
  const row = marked.findIndex((line) => line.includes(CURSOR));
  const lines = marked.map((line) => line.replace(CURSOR, "").trimEnd());
  const shorten = (line = ""): string => keepEnd(line.trim(), MAX_LINE_LENGTH);
  const isExplicit = (line: string): boolean => EXPLICIT.some((form) => form.test(line));
  const before = shorten(marked[row]?.split(CURSOR)[0]);
  const isAtPrompt = PROMPT.test(before);

  // A program that is ready for input may still show an earlier dialog, or quote one, above its prompt.
  const dialog = findDialog(lines, isAtPrompt ? row : 0);
  if (dialog !== undefined) return { text: shorten(dialog), isAbove: lines[row] === "" };
  if (isExplicit(before) || (!isAtPrompt && AT_CURSOR.some((form) => form.test(before))))
    return { text: before, isAbove: false };
  if (/\w/.test(before)) return undefined;

  const earlier = (isAtPrompt ? lines.slice(Math.max(0, row - 1), row) : lines).filter(Boolean);
  const last = shorten(earlier.at(-1));
  const near = lines.slice(Math.max(0, row - NEAR_LINES), row);
  const offers = (answer: RegExp): boolean => near.some((line) => answer.test(line));
  const isChoice =
    OPTION.exec(last)?.[3] !== undefined && offers(/^\W*\d\W+(?:yes|allow)\b/i) && offers(/^\W*\d\W+(?:no|deny)\b/i);
  return isExplicit(last) || isChoice ? { text: last, isAbove: true } : undefined;
}

/** Whether the cursor is directly after a prompt sign, so that nothing is typed before it. */
export const isAtEmptyPrompt = (screen: string): boolean => /(?:^|\n)[\s│]*[>❯›][^\S\n]*\0/.test(screen);

/** Finds a menu or a dialog's key hints among the last lines, and returns its title. Lines before `from` are ignored. */
function findDialog(lines: readonly string[], from: number): string | undefined {
  const rows = [...lines.keys()].filter((row) => row >= from && lines[row] !== "");
  const options = lines.map((line) => OPTION.exec(line) ?? []);
  // Only the last line with a pointer can be selected. Programs also put one before each earlier input.
  const selected = rows.findLast((row) => options[row]?.[2] !== undefined) ?? -1;
  const [lead = "", indent = "", pointer = "", number] = options[selected] ?? [];
  const isSibling = (row: number): boolean =>
    options[row]?.[1]?.length === indent.length + pointer.length &&
    options[row][2] === undefined &&
    (options[row][3] === undefined) === (number === undefined);
  const reach = number === undefined ? 1 : NEAR_LINES;
  const isMenu =
    selected >= (rows.at(-2 * NEAR_LINES) ?? 0) &&
    lead !== "" &&
    [...lines.keys()].some((row) => Math.abs(row - selected) <= reach && isSibling(row));
  const at = isMenu ? selected : rows.slice(-3).find((row) => HINT.test(lines[row] ?? ""));
  if (at === undefined) return undefined;
  return lines.slice(Math.max(0, at - 2 * NEAR_LINES), at).findLast((line) => line.endsWith("?")) ?? lines[at];
}
