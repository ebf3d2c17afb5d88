/**
 * Divides a JavaScript, TypeScript or Vue file into parts that run or do not run as a whole, such as statements and branches.
 *
 * A line belongs to each part that starts on it, or has a name or a literal on it. Comments, types, imports, brackets and
 * the headers of functions and classes belong to none.
 */
import type { Node } from "acorn";
import { parseScript } from "./parse.ts";
import { type Region, codeChildrenOf, codeNodesOf, regionFinder, regionsOf } from "./scripts/regions.cjs";
import { type Component, NO_TEMPLATE, splitComponent } from "./vue.ts";

/** A token by which the recorder finds a part in compiled code. Its line counts from 1, and its column from 0. */
type Anchor = { readonly line: number; readonly column: number; readonly text: string };

type SourcePart = {
  readonly id: string;
  /** The changed lines that belong to the part. */
  readonly lines: readonly number[];
  readonly anchors: readonly Anchor[];
};

export type ChangedFile = {
  /** All parts in source order. The recorder must know the unchanged ones too, to tell them from their neighbours. */
  readonly parts: readonly SourcePart[];
  /** The changed lines of a component's template. Their parts are known only once it is compiled. */
  readonly templateLines: readonly number[];
  readonly multilineExpressions: Component["multilineExpressions"];
};

/** JavaScript takes these for line breaks, and Git does not. */
const OTHER_LINE_BREAK = /\r(?!\n)|[\u2028\u2029]/;
const MAX_ANCHORS_PER_PART = 8;
const MAX_ANCHOR_CHARACTERS = 60;
/** A word, or else one character. */
const TOKEN = /[\p{ID_Continue}$]+|./uy;

/** Returns nothing if the file cannot be parsed. */
export function divideFile(path: string, source: string, changed: readonly number[]): ChangedFile | undefined {
  if (OTHER_LINE_BREAK.test(source)) return undefined;
  const component = path.endsWith(".vue") ? splitComponent(source) : { scripts: [{ path, source }], ...NO_TEMPLATE };
  if (component === undefined) return undefined;

  const changedLines = new Set(changed);
  const parts: SourcePart[] = [];
  for (const script of component.scripts) {
    const program = parseScript(script.path, script.source);
    if (program === undefined) return undefined;
    for (const part of partsOf(program, script.source, changedLines)) parts.push(part);
  }
  const unmeasurable = component.unmeasurableLines.filter((line) => changedLines.has(line));
  // The recorder cannot find a part without anchors, so its lines stay unknown.
  if (unmeasurable.length > 0) parts.push({ id: "unmeasurable", lines: unmeasurable, anchors: [] });
  const templateLines = component.templateLines.filter((line) => changedLines.has(line));
  return { parts, templateLines, multilineExpressions: component.multilineExpressions };
}

function partsOf(program: Node, source: string, changed: ReadonlySet<number>): SourcePart[] {
  const regions = regionsOf(program);
  const nodesOf = groupNodes(program, regions);
  const anchorAt = anchorFinder(source);
  return regions
    .filter(({ probe }) => probe !== undefined)
    .map((region) => {
      const nodes = nodesOf.get(region) ?? [];
      const leaves = nodes.filter(isNameOrLiteral);
      const lines = new Set([anchorAt(region.token).line, ...leaves.flatMap((leaf) => linesOf(leaf, source))]);
      const offsets = new Set([region.token, ...nodes.map(({ start }) => start)]);
      const anchors = [...offsets].slice(0, MAX_ANCHORS_PER_PART).map((offset) => {
        const literal = leaves.find(({ start, type }) => start === offset && type === "Literal");
        return anchorAt(offset, literal);
      });
      return { id: `${region.start}-${region.end}`, lines: [...lines].filter((line) => changed.has(line)), anchors };
    });
}

/** Returns the nodes that start in each region, and not in one inside it. */
function groupNodes(program: Node, regions: readonly Region[]): Map<Region | undefined, Node[]> {
  const findRegion = regionFinder(regions);
  const groups = new Map<Region | undefined, Node[]>();
  const nodes = codeNodesOf(program).filter((node) => node !== program);
  for (const node of nodes.toSorted((a, b) => a.start - b.start)) {
    const region = findRegion(node.start);
    const group = groups.get(region) ?? [];
    group.push(node);
    groups.set(region, group);
  }
  return groups;
}

/** In JSX, a comment is an empty expression. */
const isNameOrLiteral = (node: Node): boolean =>
  node.type !== "JSXEmptyExpression" && codeChildrenOf(node).length === 0;

/** Lists the lines on which a node has more than white space. The range of a name includes its type. */
function linesOf({ type, start, end, loc }: Node, source: string): number[] {
  const firstLine = loc?.start.line ?? 1;
  if (type === "Identifier") return [firstLine];
  const texts = source.slice(start, end).split("\n");
  return texts.flatMap((text, index) => (text.trim() === "" ? [] : firstLine + index));
}

/** A compiler may write a literal differently, so its anchor has its value. */
function anchorFinder(source: string): (offset: number, literal?: Node) => Anchor {
  const lineStarts = [0, ...Array.from(source.matchAll(/\n/g), ({ index }) => index + 1)];
  return (offset, literal) => {
    const line = countUpTo(lineStarts, offset);
    TOKEN.lastIndex = offset;
    const text = literal !== undefined && "value" in literal ? String(literal.value) : (TOKEN.exec(source)?.[0] ?? "");
    return { line, column: offset - (lineStarts[line - 1] ?? 0), text: text.slice(0, MAX_ANCHOR_CHARACTERS) };
  };
}

/** Counts the ascending numbers that are at most `limit`, by binary search. */
function countUpTo(numbers: readonly number[], limit: number): number {
  let [low, high] = [0, numbers.length];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if ((numbers[middle] ?? 0) <= limit) low = middle + 1;
    else high = middle;
  }
  return low;
}
