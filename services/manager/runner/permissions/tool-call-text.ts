/**
 * Describes a tool call for the person who is asked to approve it. Only secrets, repetitions and unchanged lines are
 * left out.
 *
 * Invariant: the start of each line after the heading is ours, so no text of the call can pose as another part. A
 * command's lines start with `$ ` or `> `, a change's as in any diff, and other values are JSON after a label.
 */
import type { Diff, ToolCallUpdate } from "@agentclientprotocol/sdk";
import { structuredPatch } from "diff";
import { isObject } from "../../../../shared/core/contract/json.ts";
import { at } from "../../../../shared/agents/programs/presets/preset.ts";
import type { Redactor } from "../secrets/redact.ts";
import { type CallFacts, diffsOf, mcpToolOf } from "./tool-call.ts";

/** Bounds the time that comparing two texts takes. A change of this many lines is too large to show anyway. */
const MAX_CHANGED_LINES = 4000;

/** Some programs title an MCP call with its arguments, or with the tool's own words. */
export function titleOf(call: ToolCallUpdate): string {
  const mcp = mcpToolOf(call);
  if (mcp === undefined || mcp.server === "") return call.title ?? "";
  if (at(call, "_meta", "cotal", "isCommand") === true)
    return `Call the command ${JSON.stringify(mcp.tool)} of the service ${JSON.stringify(mcp.server)}`;
  return `Call the tool ${JSON.stringify(mcp.tool)} of the MCP server ${JSON.stringify(mcp.server)}`;
}

/** The first line of an approval. `name` is the call's cleaned title, which the model may have chosen. */
export function headingOf(call: ToolCallUpdate, { command }: CallFacts, name: string): string {
  if (command !== undefined && titleOf(call) === command) return "Run a command";
  return /^(?!File ")\p{L}[^\n]*$/u.test(name) ? name : JSON.stringify(name);
}

/** Returns the lines below `heading`, or undefined if a change is too large to compare. */
export function describeToolCall(
  call: ToolCallUpdate,
  { command }: CallFacts,
  heading: string,
  redactor: Redactor,
): string | undefined {
  const { title, kind, rawInput } = call;
  const diffs = diffsOf(call);
  const changes = diffs.map((diff) => describeChange(diff, redactor));
  if (changes.includes(undefined)) return undefined;
  const shown = new Set(diffs.flatMap(({ path, oldText, newText }) => [path, oldText, newText]));
  const input = without(rawInput, (name, value) =>
    name === "command" ? value === command : typeof value === "string" && shown.has(value),
  );
  const values = isObject(rawInput) ? Object.values(rawInput) : [];
  const content = (call.content ?? [])
    .filter(({ type }) => type === "content")
    .map((item) => at(item, "content", "text") ?? item)
    .filter((item) => !values.includes(item));
  const paths = (call.locations ?? []).map(({ path }) => path).filter((path) => diffs.every((d) => d.path !== path));
  const isKindShown = kind === "execute" ? command !== undefined : kind === "edit" && diffs.length > 0;
  const field = (label: string, value: unknown): string[] =>
    value === undefined || value === null ? [] : [`${label}: ${JSON.stringify(redactor.redactValue(value))}`];
  // Codex reports only the paths of a very large change, or of a rename.
  const unreported = kind === "edit" && rawInput === undefined ? paths : [];
  return [
    ...(command === undefined ? [] : [`$ ${redactor.redactWords(command).replaceAll("\n", "\n> ")}`]),
    // The heading is shortened and cleaned, and some agents put the command only in the title.
    ...field("Title", title === heading || title === command || title === JSON.stringify(rawInput) ? undefined : title),
    ...field("Kind", isKindShown ? undefined : kind),
    ...paths.flatMap((path) => field("Path", path)),
    ...field("Input", input),
    ...content.flatMap((item) => field("Text", item)),
    ...changes,
    ...unreported.map((path) => `The agent did not report what it changes in ${JSON.stringify(path)}.`),
  ].join("\n");
}

/** Returns the file's name and the hunks of its diff, or undefined if the change is too large to compare. */
export function describeChange(diff: Diff, { redactWords }: Redactor): string | undefined {
  const { path, oldText, newText } = diff;
  // Some agents send only the part of a line that changes, which the patch would mark as the end of the file.
  const end = typeof oldText === "string" && !oldText.endsWith("\n") && !newText.endsWith("\n") ? "\n" : "";
  const options = { context: 3, maxEditLength: MAX_CHANGED_LINES };
  const patch = structuredPatch("", "", (oldText ?? "") + end, newText + end, undefined, undefined, options);
  if (patch === undefined) return undefined;
  // Claude Code also sends no old text when it replaces an existing file.
  const written = typeof oldText === "string" ? "" : " (replaces the file, if it exists)";
  const hunks = patch.hunks.flatMap(({ oldStart, oldLines, newStart, newLines, lines }) => [
    `@@ -${oldStart},${oldLines} +${newStart},${newLines} @@`,
    ...lines,
  ]);
  const heading = `File ${JSON.stringify(path)}${at(diff, "_meta", "kind") === "delete" ? " (deleted)" : written}`;
  return redactWords([heading, ...hunks].join("\n"));
}

/** Removes the fields that are shown elsewhere. Returns undefined if none remain. */
function without(input: unknown, isShown: (name: string, value: unknown) => boolean): unknown {
  if (!isObject(input)) return input;
  const rest = Object.entries(input).filter(([name, value]) => !isShown(name, value));
  return rest.length === 0 ? undefined : Object.fromEntries(rest);
}
