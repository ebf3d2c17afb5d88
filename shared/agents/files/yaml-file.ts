/** Parses the YAML of persona and team files, and reports problems with their file, line and field. */
import {
  type Document,
  Lexer,
  LineCounter,
  YAMLParseError,
  isMap,
  isNode,
  isScalar,
  isSeq,
  parseDocument,
  visit,
} from "yaml";
import { z } from "zod";
import { type CotalError, badRequest, toCotalError } from "../../core/contract/errors.ts";
import { isObject } from "../../core/contract/json.ts";

export type FieldPath = readonly PropertyKey[];

export type YamlFile = {
  /** The top-level map. Every scalar is a string, except that an empty value is `null`. */
  readonly fields: Record<string, unknown>;
  readonly warnings: string[];
  /** Returns `FILE:LINE: FIELD: problem`. */
  readonly describe: (path: FieldPath, problem: string) => string;
  readonly error: (path: FieldPath, problem: string, next?: string) => CotalError;
  /** Validates the value found at `path`. */
  readonly parse: <T>(schema: z.ZodType<T>, value: unknown, path?: FieldPath) => T;
};

const CHANNEL_FIELDS = new Set(["subscribe", "allowSubscribe", "allowPublish", "quiet", "muted"]);
/** A line such as `#general:` followed by a more deeply indented line. */
const KEY_WITH_CHILDREN = /^( *)#\S+: *\n\1 +[^\s#]/;
/** What copying from a web page, a chat or a terminal leaves behind. */
const PASTED_TEXT = [
  [/\u00a0/, "a non-breaking space"],
  [/^\s*```/, "a Markdown code fence"],
  [/\p{Cc}\[[\d;]*m/u, "a terminal's colour codes"],
] as const;
const MAX_ALIASES = 200;
/** A list adds one node to a path, and a map two. So this allows at least 32 levels. */
const MAX_PATH_LENGTH = 65;
const FIX_HINT = "correct the file and try again";

const nestedTooDeeply = (file: string): Error =>
  badRequest(`${file}: invalid YAML: it is nested too deeply`, "flatten it to at most 32 levels");

/** Text that Cotal has stored was accepted then, so only the stack limits its depth. */
export type YamlSource = { readonly isStored?: boolean };

/** Throws `bad-request` unless the text is one YAML map. */
export function parseYamlFile(text: string, file: string, { isStored = false }: YamlSource = {}): YamlFile {
  const warnings = checkComments(text, file);
  const lines = new LineCounter();
  const at = (offset: number): string => `${file}:${lines.linePos(offset).line}`;
  const document = parseSyntax(text, file, lines);
  const [syntax] = document.errors;
  if (syntax?.code === "RESOURCE_EXHAUSTION") throw nestedTooDeeply(file);
  if (syntax !== undefined) {
    const line = text.split("\n")[lines.linePos(syntax.pos[0]).line - 1];
    const pasted = PASTED_TEXT.find(([pattern]) => pattern.test(line ?? ""));
    const cause = pasted === undefined ? syntax.message : `the line contains ${pasted[1]}`;
    throw badRequest(
      `${at(syntax.pos[0])}: invalid YAML: ${cause}`,
      "indent with spaces, and quote values that contain a colon or start with * or >",
    );
  }
  const fields = toValue(document, file, isStored ? Infinity : MAX_PATH_LENGTH) ?? {};
  if (!isObject(fields)) throw badRequest(`${at(0)}: expected lines of the form "field: value"`, FIX_HINT);

  const describe: YamlFile["describe"] = (path, problem) =>
    `${at(offsetOf(document, path))}: ${path.map(String).join(".")}: ${problem}`;
  const error: YamlFile["error"] = (path, problem, next = FIX_HINT) => badRequest(describe(path, problem), next);
  const parse: YamlFile["parse"] = (schema, value, path = []) => {
    const result = schema.safeParse(value);
    if (result.success) return result.data;
    const problems = result.error.issues.slice(0, 5).map((issue) => describe([...path, ...issue.path], issue.message));
    throw badRequest(problems.join("; "), FIX_HINT);
  };
  return { fields, warnings, describe, error, parse };
}

/** Parses a file that is to be edited and written back. Numbers stay text, so that none is rounded or reformatted. */
export const parseForEditing = (text: string): Document =>
  parseDocument(text, { schema: "failsafe", customTags: ["bool", "null"] });

/** The library returns syntax errors, but overflows the stack on some deeply nested input. */
function parseSyntax(text: string, file: string, lines: LineCounter): Document {
  // The library creates an Error for each mistake. With their stack traces, a file full of mistakes takes seconds.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    const options = {
      lineCounter: lines,
      merge: true,
      prettyErrors: false,
      logLevel: "error",
      uniqueKeys: false,
    } as const;
    const document = parseDocument(text, options);
    if (document.errors.length === 0) checkUniqueKeys(document);
    return document;
  } catch (thrown) {
    if (thrown instanceof RangeError) throw nestedTooDeeply(file);
    throw thrown;
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** The library's own check compares each key with all earlier ones, which takes seconds for a large team. */
function checkUniqueKeys(document: Document): void {
  visit(document, {
    Map: (_, { items }) => {
      const seen = new Set<unknown>();
      for (const { key } of items) {
        if (!isScalar(key)) continue;
        const [start = 0, end = 0] = key.range ?? [];
        if (seen.has(key.value))
          document.errors.push(new YAMLParseError([start, end], "DUPLICATE_KEY", "Map keys must be unique"));
        seen.add(key.value);
      }
    },
  });
}

/** Converts the document to plain data. Numbers and booleans keep their source text, so `4.10` is not read as 4.1. */
function toValue(document: Document, file: string, maxPathLength: number): unknown {
  try {
    visit(document, {
      Collection: (_, _node, path) => {
        if (path.length > maxPathLength) throw new RangeError();
      },
      Scalar: (_, node) => {
        if (typeof node.value === "number" || typeof node.value === "boolean") node.value = node.source;
      },
    });
    return document.toJS({ maxAliasCount: MAX_ALIASES });
  } catch (thrown) {
    if (thrown instanceof RangeError) throw nestedTooDeeply(file);
    throw badRequest(`${file}: invalid YAML: ${toCotalError(thrown).message}`, "quote values that start with *");
  }
}

/** Returns the position of the deepest part of the path that is in the document. */
function offsetOf(document: Document, path: FieldPath): number {
  let node: unknown = document.contents;
  let offset = 0;
  for (const step of path) {
    const pair = isMap(node) ? node.items.find(({ key }) => isScalar(key) && key.value === step) : undefined;
    node = isSeq(node) ? node.items[Number(step)] : pair?.value;
    const start = pair?.key ?? node;
    if (isNode(start)) offset = start.range?.[0] ?? offset;
  }
  return offset;
}

/**
 * Finds channel names that YAML would drop, because it reads an unquoted `#general` as a comment. Throws if one is in
 * the value of a channel field, or is a key whose indented lines would then join the previous key. Anywhere else it may
 * be a real comment, so a warning is returned.
 */
function checkComments(text: string, file: string): string[] {
  const warnings: string[] = [];
  let [line, field, previous] = [1, "", ""];
  let lineHasContent = false;
  const lines = text.split("\n");
  for (const token of new Lexer().lex(text)) {
    const name = /^#[\w.-]{1,64}/.exec(token)?.[0];
    if (name !== undefined) {
      const problem = `YAML reads ${name} as the start of a comment`;
      const fix = `write ${name.slice(1)} or "${name}"`;
      if (lineHasContent && CHANNEL_FIELDS.has(field)) throw badRequest(`${file}:${line}: ${field}: ${problem}`, fix);
      if (KEY_WITH_CHILDREN.test(lines.slice(line - 1, line + 1).join("\n"))) {
        throw badRequest(`${file}:${line}: ${problem}`, fix);
      }
      warnings.push(`${file}:${line}: ${problem}; quote the text, or put a space after # if it is a comment`);
    }
    if (token === ":") field = previous;
    // The lexer also emits control characters as markers.
    if (/[^\s\p{Cc}]/u.test(token)) [previous, lineHasContent] = [token, true];
    if (token.endsWith("\n")) lineHasContent = false;
    line += token.split("\n").length - 1;
  }
  return warnings;
}

/** Returns a copy without the fields that were left empty. */
export function omitEmpty(fields: Readonly<Record<string, unknown>>): Record<string, unknown> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null));
}

/** Removes colour codes and invisible characters, and replaces full-width ones. */
export const visibleText = (text: string): string => text.replaceAll(/\p{Cc}\[[\d;]*m|\p{Cf}/gu, "").normalize("NFKC");

/** Returns the known name that differs from `name` only in case and separators, or by one typing mistake. */
export function similarName(name: string, known: readonly string[]): string | undefined {
  // Two words are one mistake apart if they are equal after dropping at most one letter from each.
  const variants = (word: string): string[] => {
    const plain = visibleText(word).slice(0, 64).toLowerCase().replaceAll(/[-_ ]/g, "");
    return [plain, ...plain.split("").map((_, index) => plain.slice(0, index) + plain.slice(index + 1))];
  };
  const own = new Set(variants(name));
  return known.find((candidate) => variants(candidate).some((variant) => own.has(variant)));
}

export const Fields = z.record(z.string(), z.unknown(), 'expected indented lines of the form "name: value"');

/** Rejects unknown fields. As in Compose files, those that start with `x-` are free to hold YAML anchors. */
export function parseKnownFields<T>(
  yaml: YamlFile,
  schema: z.ZodType<T> & { readonly shape: object },
  value: unknown,
  path: FieldPath,
): T {
  const fields = yaml.parse(Fields, value, path);
  const known = Object.keys(schema.shape);
  const unknown = Object.keys(fields).find((key) => !known.includes(key) && !key.startsWith("x-"));
  if (unknown === undefined) return yaml.parse(schema, omitEmpty(fields), path);
  throw yaml.error([...path, unknown], "unknown field", `use ${similarName(unknown, known) ?? known.join(", ")}`);
}
