/** Redacts what an agent writes or asks to run. Unlike the redaction of logs, it never hides what a command does. */
import { REDACTED } from "../../../../shared/daemon/process/redact.ts";
import { type Span, findSecrets, isSecret } from "./find.ts";
import { scopeOf } from "./words.ts";

export type Redactor = {
  /** Redacts plain text, such as a command or a diff. */
  readonly redactWords: (text: string) => string;
  /** Copies a tool call's JSON input, and redacts its strings, secret fields and argument lists. */
  readonly redactValue: (value: unknown) => unknown;
};

/** `known` are values that are hidden wherever they occur, such as the agent's own API key. */
export function createRedactor(known: readonly string[]): Redactor {
  const hideKnown = (text: string): string => known.reduce((rest, secret) => rest.replaceAll(secret, REDACTED), text);
  const redactWords = (text: string): string => {
    const rest = hideKnown(text);
    return hide(rest, findSecrets(rest));
  };
  const redactField = (name: string, value: unknown): unknown => {
    const scope = scopeOf(name);
    if (typeof value === "string") {
      return scope !== undefined && isSecret(value, scope) ? REDACTED : redactWords(value);
    }
    if (typeof value === "number") return scope === "all" ? REDACTED : value;
    if (typeof value !== "object" || value === null) return value;
    if (Array.isArray(value)) {
      const items = value.map((item) => redactField(name, item));
      return items.every((item) => typeof item === "string") ? redactArguments(items) : items;
    }
    // Environments and headers are often lists of { name, value }.
    const label = "name" in value && typeof value.name === "string" ? value.name : "";
    return Object.fromEntries(
      Object.entries(value).map(([key, field]) => [key, redactField(key === "value" ? label : key, field)]),
    );
  };
  return { redactWords, redactValue: (value) => redactField("", value) };
}

function hide(text: string, spans: readonly Span[]): string {
  const visible = spans.map(([start], at) => text.slice(spans[at - 1]?.[1] ?? 0, start));
  return [...visible, text.slice(spans.at(-1)?.[1] ?? 0)].join(REDACTED);
}

/** Finds the secrets that only an earlier argument identifies, by reading the list as one command. */
function redactArguments(args: readonly string[]): string[] {
  const quotes = args.map((arg, at) => (args[at - 1]?.startsWith("-") && /[^\w:@.-]/.test(arg) ? "'" : ""));
  const spans = findSecrets(args.map((arg, at) => `${quotes[at]}${arg}${quotes[at]}`).join(" ")).toReversed();
  let offset = 0;
  return args.map((arg, at) => {
    const margin = quotes[at]?.length ?? 0;
    const start = offset + margin;
    offset = start + arg.length + margin + 1;
    const own: Span[] = [];
    for (let span = spans.at(-1); span !== undefined && span[0] < offset; spans.pop(), span = spans.at(-1)) {
      if (span[0] >= start && span[1] <= start + arg.length) own.push([span[0] - start, span[1] - start]);
    }
    return hide(arg, own);
  });
}
