/**
 * Finds the secrets in a command, a diff or other text that a person must still be able to judge.
 *
 * Invariants
 * 1. Where text could be either a secret or something that runs, it stays visible. A secret never includes a line
 *    break or a substitution, and includes a shell operator only inside the quotes of a plain assignment.
 * 2. The time is linear in the length of the text.
 */
import {
  FILE_COMMAND,
  RUN_COMMAND,
  SPLITTING_COMMAND,
  type Scope,
  isMeaningful,
  looksGenerated,
  scopeOf,
} from "./words.ts";

export type Span = readonly [start: number, end: number];

/** The characters of an unquoted value. None of them ends a word or is expanded by a shell. */
const PLAIN = String.raw`[^\s\p{C}"'\x60\\$;|&<>()[\]{}*?,]`;
const UNQUOTED = new RegExp(`${PLAIN}+`, "uy");
const QUOTED = /(\$(?=')|)(\\{0,8}["'])((?:(?!\2)[^\n])*)\2/y;
const NAME = /(?<![\w.-])[\w.-]{3,80}(?![\w.-])/g;
/** What joins a name to its value: an assignment, a field, the next element of an array, or the next argument. */
const JOINER =
  /(?:\\{0,8}["']\]?)?(?:(=(?![=>\s]))|[ \t]{0,32}(:=|=>|=(?!=)|:(?!:))[ \t]{0,32}|(, ?))|[ \t]{1,32}(?:\\\n[ \t]{0,32})?/y;
const SCHEME = /(\\{0,8}["'])?(?:bearer|basic|token|bot|apikey) {1,4}/iy;
const LINE_END = /[ \t]{0,32}(?:#|\r?$)/my;
const TYPE_NAME = /^(?:string|str|number|int|bool|boolean|bytes|any|unknown|required|optional|write|read)$/i;
/** A value that is left visible is searched for further names, unless it is longer than this (invariant 2). */
const MAX_SEARCHED_VALUE = 256;

/** Secrets that are recognised without a name. The first group is the secret. */
const FORMATS = [
  /(?<![\w-])((?:sk-|[sr]k_(?:live|test)_|whsec_|gh[pousr]_|github_pat_|glpat-|xox[a-z]-|xapp-|AIza|ya29\.|pypi-)[\w-]{16,})/dg,
  /(?<![\w-])((?:npm_|hf_|gsk_|xai-|dop_v1_)[A-Za-z\d]{30,}|A[KS]IA[A-Z\d]{16}\b|SG\.[\w-]{16,}\.[\w-]{16,})/dg,
  /(?<![\w-])(eyJ[\w-]{8,}\.[\w-]{8,}(?:\.[\w-]{4,})?)/dg,
  // An nkey seed. The lookbehind excludes public keys, of which 2% contain a match.
  /(?<![A-Z2-7])(S[OAUXNC][A-Z2-7]{50,})/dg,
  /\b(?:bearer|basic) {1,4}((?=[\w.~+/=-]{0,64}[\d=])\w[\w.~+/=-]{15,})/dgi,
  /:\/\/[\w.%+@-]{0,256}:([\w.~%+=!*:@^,-]{1,4096})@/dg,
  /(?:https?|nats|tls|wss?):\/\/([\w.~%+=-]{8,4096})(?::x-oauth-basic|:)?@/dg,
  /<(?:password|secret|token|api_?key)>([^\s<>$`;|&()]{1,4096})<\//dgi,
];
/** Options and pipes that take a password only in certain programs. Each match ends where the password starts. */
const OPTIONS = [
  /\b(?:curl|https?)\b[^\n;|&]{0,400}?\s(?:-[a-zA-Z]{0,4}[uU]|--(?:proxy-)?user|--auth)[ =]?["']?[\w.@+-]{0,256}:/g,
  /\b(?:mysql\w{0,8}|mariadb)\b[^\n;|&]{0,400}?\s-p(?!\s)/g,
  /\b(?:sshpass|login|mongosh)\b[^\n;|&]{0,400}?\s-p ?/g,
  /\bgh secret set\b[^\n;|&]{0,400}?\s(?:--body[ =]|-b ?)/g,
  /\b(?:echo(?: -n)?|printf(?: ["']?%s["']?)?) (?=\S{1,4096} ?\|[^\n;|&]{0,400}?(?:--password-stdin|--with-(?:token|api-key)|secret (?:set|put)))/g,
  /\bredis-cli\b[^\n;|&]{0,400}?\s-a /g,
];
const PRIVATE_KEY = /PRIVATE KEY-----(?:(?:\r?\n[ \t+-]{0,16}|\\n)[A-Za-z\d+/=]{1,4096}){1,200}/g;

/** Returns the secrets' positions, in order and without overlaps. */
export function findSecrets(text: string): Span[] {
  const shell = readShell(text);
  const spans = namedSecrets(text, shell);
  for (const format of FORMATS) {
    for (const { indices, 1: value = "" } of text.matchAll(format)) {
      if (indices?.[1] !== undefined && !isMeaningful(value)) spans.push(indices[1]);
    }
  }
  for (const option of OPTIONS) {
    for (const { index, 0: lead } of text.matchAll(option)) {
      const { start, value } = readValue(text, index + lead.length, shell, false);
      if (isSecret(value, shell.isOperand(start) ? "generated" : "all")) spans.push([start, start + value.length]);
    }
  }
  for (const block of text.matchAll(PRIVATE_KEY)) {
    for (const { index, 0: line } of block[0].matchAll(/(?<!\\)[A-Za-z\d][A-Za-z\d+/=]{11,}/g)) {
      if (/[A-Z]/.test(line)) spans.push([block.index + index, block.index + index + line.length]);
    }
  }
  const merged: [number, number][] = [];
  for (const [start, end] of spans.toSorted((a, b) => a[0] - b[0])) {
    const last = merged.at(-1);
    if (last !== undefined && start <= last[1]) last[1] = Math.max(last[1], end);
    else merged.push([start, end]);
  }
  return merged;
}

export const isSecret = (value: string, scope: Scope): boolean =>
  value.trim() !== "" && !isMeaningful(value) && (scope === "all" || looksGenerated(value));

function matchAt(pattern: RegExp, text: string, at: number): RegExpExecArray | null {
  pattern.lastIndex = at;
  return pattern.exec(text);
}

function namedSecrets(text: string, shell: Shell): Span[] {
  const spans: Span[] = [];
  let searched = 0;
  for (const { index, 0: name } of text.matchAll(NAME)) {
    const joiner = index < searched ? null : matchAt(JOINER, text, index + name.length);
    if (joiner === null) continue;
    const [{ length }, assignment, field, comma] = joiner;
    const before = text.slice(Math.max(0, index - 40), index);
    const isEnvironment = assignment !== undefined && /^-?[A-Z][A-Z\d_]+$/.test(name);
    const named = name === "key" && /[?&]$/.test(before) ? "all" : scopeOf(name);
    if ((named === undefined && !isEnvironment) || text[index - 1] === "$") continue;

    const at = index + name.length + length;
    const scheme = /authorization$/i.test(name) ? matchAt(SCHEME, text, at) : null;
    const startsLine = /(?:^|\n)[ \t+-]*(?:export )?$/.test(before);
    const isAssignment = startsLine && (assignment ?? field) !== undefined;
    const { start, value, isQuoted } = readValue(text, at + (scheme?.[0].length ?? 0), shell, isAssignment);
    const end = start + value.length;
    if (value.length > MAX_SEARCHED_VALUE) searched = end;

    let isCertain: boolean;
    if (scheme !== null || /(?:^|\n)[+-]?ENV $/.test(before)) isCertain = true;
    else if (assignment === undefined && field === undefined) {
      isCertain = name.startsWith("-") && !value.startsWith("-") && (comma === undefined || isQuoted);
    } else if (isQuoted) isCertain = true;
    else if (/[([]/.test(text[end] ?? "")) continue;
    else if (assignment !== undefined) isCertain = isEnvironment || !isReference(value, text[end]);
    else if (/["']$/.test(before) && /["']/.test(text[end] ?? "")) isCertain = true;
    else isCertain = isSetting(name, field, value, startsLine && matchAt(LINE_END, text, end) !== null);

    const isUsed = shell.isOperand(start) || shell.runVariables.has(name);
    // A variable of any name can hold a key. Hashes and ids are rarely in mixed case.
    if (named === undefined && !(value.length >= 24 && /^(?=.*[a-z])(?=.*[A-Z])[\w+=-]+$/.test(value))) continue;
    if (!isSecret(value, named === "all" && isCertain && !isUsed ? "all" : "generated")) continue;
    spans.push([start, end]);
    searched = end;
  }
  return spans;
}

/** Whether the value in `name=value` is an expression in a program, as in `connect(token=self.token)`. */
const isReference = (value: string, next = ""): boolean =>
  /^[a-z_.]+$/i.test(value) && (/[,)]/.test(next) || /^(?:self|this|args|process|os)\./.test(value));

/** Whether an unquoted `name: value` or `name = value` is from a configuration file or a header, not from a program. */
function isSetting(name: string, joiner: string | undefined, value: string, fillsLine: boolean): boolean {
  if (/^[a-z_.!]+$/i.test(value)) {
    if (/^x-|-key$/i.test(name)) return true;
    const isWord = /^[a-z]+$/.test(value) && !TYPE_NAME.test(value);
    return fillsLine && isWord && (joiner === ":" || /pass/i.test(name));
  }
  return /[a-z]/i.test(value) ? fillsLine || !/^[a-z_]\w*\./i.test(value) : fillsLine && value.length >= 4;
}

/** Reads as much of a value as may be hidden. */
function readValue(
  text: string,
  at: number,
  shell: Shell,
  isAssignment: boolean,
): { start: number; value: string; isQuoted: boolean } {
  const [, dollar = "", quote = "", content = ""] = matchAt(QUOTED, text, at) ?? [];
  const start = at + dollar.length + quote.length;
  const isLiteral = isAssignment && shell.openingQuotes.has(at);
  // The quote may really close an earlier string, or the program may parse its arguments again.
  const hasSyntax = /[;|&<>()"'\\]|^\s|\s$/.test(content) || (/[\s$*]/.test(content) && shell.isSplit(at));
  const isWhole = quote !== "" && (isLiteral || !hasSyntax) && !isMeaningful(content);
  if (isWhole) return { start, value: content, isQuoted: true };
  const value = /\s/.test(content) ? "" : (matchAt(UNQUOTED, text, start)?.[0] ?? "");
  return { start, value, isQuoted: quote !== "" };
}

type Shell = {
  /** Whether a position is among the arguments of a `FILE_COMMAND`. */
  readonly isOperand: (at: number) => boolean;
  /** Whether a position is among the arguments of a `SPLITTING_COMMAND`. */
  readonly isSplit: (at: number) => boolean;
  /** Variables that are expanded as a command, or in the arguments of a `FILE_COMMAND` or a `RUN_COMMAND`. */
  readonly runVariables: ReadonlySet<string>;
  /** The positions of the quotes that certainly open a string. */
  readonly openingQuotes: ReadonlySet<number>;
};

function readShell(text: string): Shell {
  const [operands, split] = [new Uint8Array(text.length), new Uint8Array(text.length)];
  const runVariables = new Set<string>();
  for (const { index, 0: command } of text.matchAll(/(?:\\\n|[^;|&\n`(]){1,65536}/g)) {
    const end = index + command.length;
    const [file, run] = [command.search(FILE_COMMAND), command.search(RUN_COMMAND)];
    if (file >= 0) operands.fill(1, index + file, end);
    const splitter = command.search(SPLITTING_COMMAND);
    if (splitter >= 0) split.fill(1, index + splitter, end);
    const first = command.search(/[^\s"]/);
    const isPiped = /^\| ?(?:ba|z)?sh\b/.test(text.slice(end, end + 8));
    for (const { index: at, 1: name = "" } of command.matchAll(/\$\{?(\w+)/g)) {
      if (at === first || isPiped || operands[index + at] === 1 || (run >= 0 && at > run)) runVariables.add(name);
    }
  }
  const openingQuotes = new Set<number>();
  for (const { index, 0: token } of text.matchAll(/'[^'\n]*'|"[^"\n]*"|#[^\n]*|["'\\`]/g)) {
    // After an escape, a nested command or a quote in a comment, only a complete parser could tell.
    if (token.startsWith("#") ? /["']/.test(token) : token.length === 1 || /[\\`]|\$[({]/.test(token)) break;
    openingQuotes.add(index);
  }
  return { isOperand: (at) => operands[at] === 1, isSplit: (at) => split[at] === 1, runVariables, openingQuotes };
}
