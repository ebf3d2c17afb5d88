/**
 * Reads front matter that is not valid YAML only because some text is not quoted, as in many Claude Code subagent files.
 *
 * Invariants
 * 1. Valid YAML with a text description is read as YAML.
 * 2. Apart from the name, the description and the tool lists, a persona's fields are always read as YAML.
 * 3. A line that could be either a persona's field or a part of the description is an error.
 */
import { type CotalError, badRequest } from "../../core/contract/errors.ts";
import { FIELD_NAMES } from "./persona.ts";
import { IGNORED_FIELDS } from "./subagent-fields.ts";
import { type YamlFile, type YamlSource, parseYamlFile, similarName, visibleText } from "./yaml-file.ts";

const KNOWN_FIELDS = new Set([...FIELD_NAMES, ...IGNORED_FIELDS.keys(), "color", "<<"]);
const TOOL_LISTS = ["tools", "disallowedTools"];
/** These start lines of the sample conversations in a description. */
const SPEAKERS = new Set(["user", "assistant", "context", "commentary", "example", "examples"]);
const SIMPLE_FIELD = /^([\w-]+):[ \t]+(\S.*)$/;

/** Also finds keys with mistakes that YAML will report, such as `permissions = deny`. */
const keyOf = (line: string): string => /^\s*["']?([\w-]+|<<)["']?\s*[:=]/.exec(visibleText(line))?.[1] ?? "";
const isIndented = (line = ""): boolean => /^\s/.test(line);
const count = (text: string, pattern: RegExp): number => text.match(pattern)?.length ?? 0;
const hasOpenQuote = (value: string): boolean => /^["']/.test(value) && !value.includes(value.charAt(0), 1);

/** `lines` are numbered as in the file. */
export function parseFrontMatter(lines: readonly string[], file: string, source: YamlSource = {}): YamlFile {
  const strict = tryYaml(lines, file, source);
  if (strict !== undefined && typeof (strict.fields["description"] ?? "") === "string") return strict;
  const warnings: string[] = [];
  const yaml = parseYamlFile(quoteDescription(lines, file, warnings).map(quoteValue).join("\n"), file, source);
  yaml.warnings.push(...warnings);
  return yaml;
}

function tryYaml(lines: readonly string[], file = "", source: YamlSource = {}): YamlFile | undefined {
  try {
    return parseYamlFile(lines.join("\n"), file, source);
  } catch {
    return undefined;
  }
}

/** Puts the description on one quoted line, followed by empty lines that keep the numbering. */
function quoteDescription(lines: readonly string[], file: string, warnings: string[]): readonly string[] {
  const start = lines.findIndex((line) => line.startsWith("description:"));
  if (start === -1) return lines;
  const end = endOfDescription(lines, start);
  const own = lines.slice(start, end);
  const alone = tryYaml(own);
  if (typeof alone?.fields["description"] === "string" && Object.keys(alone.fields).length === 1) return lines;

  const text = own
    .join("\n")
    .replace(/^description:[ \t]*(?:[|>][+-]?[ \t]*\n)?/, "")
    .trim();
  const closesLater = lines.slice(end).some((line) => line.includes("</example>"));
  const isInExample = closesLater && count(text, /<example\b/g) > count(text, /<\/example>/g);
  if (end < lines.length && (isInExample || hasOpenQuote(text))) throw ambiguous(file, end, lines[end] ?? "");
  for (let index = start + 1; index < end; index += 1) {
    const key = keyOf(lines[index] ?? "");
    if (FIELD_NAMES.includes(key) && key !== "name" && key !== "description") {
      throw ambiguous(file, index, lines[index] ?? "");
    }
    const word = /[\w-]{2,}/.exec(lines[index] ?? "")?.[0] ?? "";
    const similar =
      similarName(word, ["permissions", "permissionRules", "acceptFrom", "approvers"]) ?? similarName(key, TOOL_LISTS);
    if (similar === undefined) continue;
    warnings.push(`${file}:${index + 1}: ${word}: this line is read as part of the description, not as ${similar}`);
  }
  return [
    ...lines.slice(0, start),
    `description: ${JSON.stringify(text)}`,
    ...own.slice(1).map(() => ""),
    ...lines.slice(end),
  ];
}

/** The description ends at the next known field, or at the other fields that directly precede it. */
function endOfDescription(lines: readonly string[], start: number): number {
  const next = lines.findIndex((line, index) => index > start && !isIndented(line) && KNOWN_FIELDS.has(keyOf(line)));
  let end = next === -1 ? lines.length : next;
  for (let index = end - 1; index > start; index -= 1) {
    const line = lines[index] ?? "";
    if (/<\/(?:example|commentary)>/.test(line)) break;
    if (/^(?:\s|- |#|$)/.test(line)) continue;
    if (!/^[a-z][\w-]*:(?:\s|$)/.test(line) || SPEAKERS.has(keyOf(line))) break;
    end = index;
  }
  return end;
}

const ambiguous = (file: string, index: number, line: string): CotalError =>
  badRequest(
    `${file}:${index + 1}: ${keyOf(line)}: cannot tell whether this line is a field or part of the description`,
    'write "description: |" and indent its text below, and start each field in the first column',
  );

/** Quotes a one-line value that YAML cannot read. */
function quoteValue(line: string, index: number, lines: readonly string[]): string {
  if (/^\s*- \*\s*$/.test(line)) return line.replace("*", '"*"');
  const [, key = "", value = ""] = SIMPLE_FIELD.exec(line) ?? [];
  const isToolList = TOOL_LISTS.includes(key);
  if (FIELD_NAMES.includes(key) && key !== "name" && !isToolList) return line;
  // An anchor or alias cannot be judged without the other lines.
  const isSuspect = /: |:$|^[^\w\s]/.test(value) && !/^[*&][\w-]+(?:\s|$)/.test(value);
  if (!isSuspect || isIndented(lines[index + 1]) || hasOpenQuote(value) || tryYaml([line]) !== undefined) return line;
  return `${key}: ${JSON.stringify((isToolList ? value.replace(/\s#.*/, "") : value).trim())}`;
}
