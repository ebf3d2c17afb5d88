/**
 * Reads the checklist in which a person edits a plan. Only what its fields say orders the tasks, and the workflow checks
 * those. `../task-file` reads the files of `--file`, which can also be those of other tools.
 *
 * ```markdown
 * - [x] A task that is ticked
 * - [ ] A title (after: 1)
 *   Details, which may include nested items and code.
 *   id: api
 *   check: How to see that it works.
 * ```
 */
import { type PlanTask, parseIds } from "../../../contract/plan.ts";
import { type Item, assertItemCount, groupLines, isItem, takeFreeId, textOf, uniqueIds } from "./items.ts";
import { type Line, readLines } from "./lines.ts";
import { type Field, readField, readTitle } from "./syntax.ts";

export type Entry = PlanTask & { readonly isTicked: boolean };
/** `prose` is the text outside the tasks. */
type Checklist = { readonly entries: Entry[]; readonly prose: string };

/** `name` is the file's name, for errors. No task is given one of the `reserved` ids by default. */
export function parseChecklist(source: string, name: string, reserved: readonly string[] = []): Checklist {
  const blocks = groupLines(readLines(source, name), name, { openMarks: [""] });
  const items = blocks.filter(isItem);
  assertItemCount(items, name);

  const usedIds = new Set([...uniqueIds(items.map(writtenId), name), ...reserved]);
  const entries = items.map((item, index) => entryOf(item, writtenId(item) ?? takeFreeId(usedIds, index + 1)));
  const prose = blocks.flatMap((block) => (isItem(block) ? [] : block.text));
  return { entries, prose: prose.join("\n").trim() };
}

export const fieldOf = ({ text, isCode }: Line): Field | undefined => (isCode ? undefined : readField(text));

function valuesOf({ body }: Item, name: Field["name"]): string[] {
  return body.map(fieldOf).flatMap((field) => (field?.name === name ? field.value : []));
}

export const writtenId = (item: Item): string | undefined => valuesOf(item, "id").at(-1)?.replaceAll("`", "");

function entryOf(item: Item, id: string): Entry {
  const { title, after } = readTitle(item.title);
  const details = item.body.filter((line) => fieldOf(line) === undefined);
  return {
    id,
    text: textOf(item, title, details),
    check: valuesOf(item, "check").join("\n"),
    after: [...after, ...valuesOf(item, "after").flatMap(parseIds)],
    isTicked: item.isTicked,
  };
}
