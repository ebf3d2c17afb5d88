/** Rewrites the CLI's source in memory, so that the compiler infers the fields of what `--json` prints. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { child, children, parseSource, walk } from "../../../scripts/check/source.ts";

const OUTPUT = "cli/core/output/output.ts";
const USES_OUTPUT = /\bout\.(?:item|notice|write)\(|output\/output\.ts"/;

const TIME = "cli/core/output/time.ts";
/** The function's own signature drops the fields of its argument. */
const WITH_ISO_TIMESTAMPS = `
type AsText<T> = T extends number ? string : T;
export declare function withIsoTimestamps<T, Name extends string>(
  record: T,
  ...names: Name[]
): { [Field in keyof T]: Field extends Name ? AsText<T[Field]> : T[Field] };`;

/**
 * The CLI annotates what it prints as `Item`, which has any fields. Without those annotations, and with each `kind` as a
 * constant, the compiler infers the real fields.
 */
function withInferredItems(file: string, text: string): string {
  const nodes = walk(parseSource(file, text).program);
  const edits = nodes.flatMap((node) => {
    const value = child(node, "value");
    const isKind = node.type === "Property" && child(node, "key")?.["name"] === "kind" && value?.type === "Literal";
    if (isKind) return [{ start: value.end, end: value.end, text: " as const" }];
    const annotation = child(node, "returnType") ?? child(node, "id", "typeAnnotation");
    if (annotation === undefined) return [];
    const type = child(annotation, "typeAnnotation");
    const [first = type] = children(type, "elementTypes");
    const isItem = first !== undefined && child(first, "typeName")?.["name"] === "Item";
    return isItem ? [{ start: annotation.start, end: annotation.end, text: "" }] : [];
  });
  return edits
    .toSorted((a, b) => b.start - a.start)
    .reduce((result, edit) => result.slice(0, edit.start) + edit.text + result.slice(edit.end), text);
}

/** Returns the new text of each file that takes part in printing, by its absolute path. */
export function cliOverlay(root: string): Map<string, string> {
  const overlay = new Map<string, string>();
  for (const name of globSync("cli/**/*.ts", { cwd: root }).sort()) {
    const file = join(root, name);
    const text = readFileSync(file, "utf8");
    if (name === TIME) {
      overlay.set(file, text.replace("export function withIsoTimestamps", "function untyped") + WITH_ISO_TIMESTAMPS);
    } else if (name === OUTPUT || USES_OUTPUT.test(text)) {
      overlay.set(file, withInferredItems(file, text));
    }
  }
  return overlay;
}
