/** Describes a tool call for the person who is asked to approve it. Only secrets and unchanged lines are left out. */
import type { Diff, ToolCallUpdate } from "@agentclientprotocol/sdk";
import { FILE_HEADERS_ONLY, createTwoFilesPatch } from "diff";
import { isObject } from "../../../../shared/protocol/base/json.ts";
import type { Transcript } from "../transcript.ts";

/** Bounds the time that comparing two texts takes. A change of this many lines is too large to show anyway. */
const MAX_CHANGED_LINES = 4000;

/** Returns undefined if a change is too large to compare. `name` is the title that is shown above the description. */
export function describeToolCall(call: ToolCallUpdate, name: string, transcript: Transcript): string | undefined {
  const { title, kind, locations, rawInput } = call;
  const diffs = (call.content ?? []).filter((item) => item.type === "diff");
  const others = (call.content ?? []).filter((item) => item.type !== "diff");
  const patches = diffs.map(patchOf);
  if (patches.includes(undefined)) return undefined;
  const input = withoutTexts(rawInput, new Set(diffs.flatMap(({ oldText, newText }) => [oldText, newText])));
  // The name is shortened and cleaned, and some agents put the command only in the title.
  const fields = {
    title: title === name ? undefined : title,
    kind,
    locations,
    input: input ?? (others.length === 0 ? undefined : others),
  };
  const changes = patches.map((patch = "") => transcript.redactWords(patch).trimEnd());
  // Codex reports only the paths of a very large change, or of a rename.
  const unreported = (kind === "edit" && input === undefined ? (locations ?? []) : [])
    .filter(({ path }) => diffs.every((diff) => diff.path !== path))
    .map(({ path }) => `The agent did not report what it changes in ${JSON.stringify(path)}.`);
  return [JSON.stringify(transcript.redactValue(fields)), ...changes, ...unreported].join("\n");
}

function patchOf({ path, oldText, newText }: Diff): string | undefined {
  const options = { context: 3, maxEditLength: MAX_CHANGED_LINES, headerOptions: FILE_HEADERS_ONLY };
  // Claude Code also sends no old text when it replaces an existing file.
  const oldPath = typeof oldText === "string" ? path : "(replaces the file, if it exists)";
  // Some agents send only the part of a line that changes, which the patch would mark as the end of the file.
  const end = typeof oldText === "string" && !oldText.endsWith("\n") && !newText.endsWith("\n") ? "\n" : "";
  return createTwoFilesPatch(oldPath, path, (oldText ?? "") + end, newText + end, undefined, undefined, options);
}

/** Removes the fields that repeat a text which a diff shows. */
function withoutTexts(input: unknown, texts: ReadonlySet<unknown>): unknown {
  if (!isObject(input)) return input;
  return Object.fromEntries(
    Object.entries(input).filter(([, value]) => typeof value !== "string" || !texts.has(value)),
  );
}
