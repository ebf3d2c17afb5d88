/**
 * Finds conformance rule ids in test titles. A title is the first argument of `test`, `it` or `describe`, or any string
 * that starts with an id, as in a table of cases. Skipped and todo tests do not count.
 *
 * CI does not run a `.long` file, a test or group with `{ tags: "long" }`, or the rows in `longOnly([…])`.
 */
import { type SyntaxNode, child, children, isNode, literalText, parseSource, walk } from "./source.ts";
import { type Tree } from "./tree.ts";

/** Matches ids such as `W3.05`, `W136A.01`, `PD.05`, `F1.11`, `A.01`. */
export const RULE_ID = /\b(?:W|P[A-K]|F|S|A)[0-9A-Z]*\.[0-9]{2}\b/g;

const TEST_FILE = /^test\/.*\.test\.ts$/;
const TEST_FUNCTIONS: ReadonlySet<string> = new Set(["test", "it", "describe"]);
const SKIP_MODIFIERS: ReadonlySet<string> = new Set(["skip", "todo"]);

export type TitledRules = {
  /** The test files that have each rule's id in a title. */
  readonly filesById: ReadonlyMap<string, ReadonlySet<string>>;
  /** The rules that are in the title of a test that CI runs. */
  readonly idsInCi: ReadonlySet<string>;
};

export function titledRules(tree: Tree): TitledRules {
  const filesById = new Map<string, Set<string>>();
  const idsInCi = new Set<string>();
  for (const file of tree.files) {
    // Parsing takes most of the time, and many files name no rule.
    if (!TEST_FILE.test(file) || tree.read(file).search(RULE_ID) < 0) continue;
    const { program } = parseSource(file, tree.read(file));
    for (const id of idsOf(program, isSkipped)) filesById.set(id, (filesById.get(id) ?? new Set()).add(file));
    if (file.endsWith(".long.test.ts")) continue;
    for (const id of idsOf(program, (node) => isSkipped(node) || isLongOnly(node))) idsInCi.add(id);
  }
  return { filesById, idsInCi };
}

function* idsOf(program: SyntaxNode, isLeftOut: (node: SyntaxNode) => boolean): Generator<string> {
  const titles = new Set<SyntaxNode>();
  for (const node of walk(program, (inner) => !isLeftOut(inner))) {
    const [first] = calleeNames(node) === undefined ? [] : children(node, "arguments");
    if (first !== undefined) titles.add(first);
    const text = literalText(node);
    if (text === undefined) continue;
    for (const { 0: id, index } of text.matchAll(RULE_ID)) {
      if (titles.has(node) || index === 0) yield id;
    }
  }
}

const isSkipped = (node: SyntaxNode): boolean => calleeNames(node)?.some((name) => SKIP_MODIFIERS.has(name)) ?? false;

/** Whether the node is `longOnly(…)`, or declares a test or group that has the tag `long`. */
function isLongOnly(node: SyntaxNode): boolean {
  if (child(node, "callee")?.["name"] === "longOnly") return true;
  if (calleeNames(node) === undefined) return false;
  const [, options] = children(node, "arguments");
  const tags = children(options, "properties").find((option) => child(option, "key")?.["name"] === "tags");
  return tags !== undefined && walk(tags).some((value) => literalText(value) === "long");
}

/** `["test", "each"]` for `test.each(rows)("…")`; undefined for a call that declares no test. */
function calleeNames(node: SyntaxNode): string[] | undefined {
  if (node.type !== "CallExpression") return undefined;
  const names: string[] = [];
  let callee: unknown = node["callee"];
  while (isNode(callee)) {
    if (callee.type === "Identifier") {
      names.push(String(callee["name"]));
      break;
    }
    if (callee.type === "MemberExpression" && isNode(callee["property"]))
      names.push(String(callee["property"]["name"]));
    callee = callee["object"] ?? callee["callee"] ?? callee["tag"];
  }
  return TEST_FUNCTIONS.has(names.at(-1) ?? "") ? names.toReversed() : undefined;
}
