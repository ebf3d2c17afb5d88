/** Finds in Go source what a coverage profile does not show: which text is code, and which code has a condition. */

/**
 * A string, a character or a comment. Strings are matched so that `//` in one does not start a comment. One without its
 * end matches too, so that no text is searched twice.
 */
const LITERAL_OR_COMMENT = /"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])*'?|`[^`]*`?|\/\/.*|\/\*[\s\S]*?(?:\*\/|$)/g;
/** A line that ends like this continues on the next one. */
const CONTINUES = /[-+*/%&|^<>=!.,(]\s*$/;
const ENDS_STATEMENT = /(?:\+\+|--)\s*$/;
const SHORT_CIRCUIT = /&&|\|\|/;
const CONDITION_HEADER = /^\s*(?:\}\s*else\s+)?if\b[^]*\{\s*$/;

/** An expression with `&&` or `||`, whose right side may be skipped. */
export type ShortCircuit = {
  /** The lines from the first operator on. They count from 1. */
  readonly lines: readonly number[];
  /** For `if a && b {`, the line of the brace. All operands have run if the body has. */
  readonly bodyLine: number | undefined;
};

/** Returns the lines with one character for each byte, with spaces for comments and quotes for the text of literals. */
export function codeLines(source: string): string[] {
  const mask = (text: string): string => text.replaceAll(/[^\n]/g, text.startsWith("/") ? " " : '"');
  return Buffer.from(source).toString("latin1").replaceAll(LITERAL_OR_COMMENT, mask).split("\n");
}

/** `code` comes from `codeLines`. */
export function findShortCircuits(code: readonly string[]): ShortCircuit[] {
  const found: ShortCircuit[] = [];
  let statement = "";
  let lines: number[] = [];
  for (const [index, text] of code.entries()) {
    if (text.trim() === "") continue;
    statement += text;
    if (lines.length > 0 || SHORT_CIRCUIT.test(text)) lines.push(index + 1);
    if (CONTINUES.test(text) && !ENDS_STATEMENT.test(text)) continue;
    if (lines.length > 0) found.push({ lines, bodyLine: needsAllOperands(statement) ? index + 1 : undefined });
    statement = "";
    lines = [];
  }
  return found;
}

/** Whether the statement is the header of an `if` whose condition is true only after all its operands have run. */
function needsAllOperands(statement: string): boolean {
  if (!CONDITION_HEADER.test(statement) || statement.includes("||")) return false;
  const lastInitialiser = statement.lastIndexOf(";");
  let depth = 0;
  for (const { 0: token, index } of statement.matchAll(/[([]|[)\]]|&&/g)) {
    if (token !== "&&") depth += token === "(" || token === "[" ? 1 : -1;
    else if (depth > 0 || index < lastInitialiser) return false;
  }
  return true;
}
