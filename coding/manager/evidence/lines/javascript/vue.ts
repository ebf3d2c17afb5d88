/**
 * Splits a Vue component into its scripts and the lines of its template that have code.
 *
 * It uses Cotal's copy of Vue's parser. The project's copy is code that a change can edit, and this runs in the manager,
 * outside the sandbox of the checks.
 */
import { runInNewContext } from "node:vm";
import {
  type DirectiveNode,
  type ElementNode,
  NodeTypes,
  type SourceLocation,
  type TemplateChildNode,
  parse,
} from "@vue/compiler-dom";
import type { LineRange } from "../../../../contract/evidence.ts";

/** `source` has the script at the same lines and columns as the component. `path` has its language's extension. */
type Script = { readonly path: string; readonly source: string };

type Template = {
  /** The lines that have an element's name, a directive or an interpolation, in ascending order. */
  readonly templateLines: readonly number[];
  /** The directives and interpolations that have more than one line. */
  readonly multilineExpressions: readonly LineRange[];
  /** The lines of a template in another language, such as Pug. Source maps describe the HTML that it becomes. */
  readonly unmeasurableLines: readonly number[];
};

export type Component = Template & { readonly scripts: readonly Script[] };

/** An element's name, a directive or an interpolation. */
type Code = { readonly lines: readonly number[]; readonly range?: LineRange };

export const NO_TEMPLATE: Template = { templateLines: [], multilineExpressions: [], unmeasurableLines: [] };

/** Vue allows one `<script>` and one `<script setup>`. Each takes as much time and memory here as the whole file. */
const MAX_SCRIPTS = 2;
/** The parser takes minutes for some texts, such as a long `v-for` without `in`, and would block the manager. */
const MAX_PARSE_MS = 2000;
const MORE_THAN_PUNCTUATION = /[^\s()[\]{},;]/;

/** Returns nothing if the text is not a valid component, or takes too long to parse. */
export function splitComponent(source: string): Component | undefined {
  const blocks = parseBlocks(source);
  if (blocks === undefined) return undefined;
  const scripts = blocks.filter(({ tag }) => tag === "script");
  const templates = blocks.filter(({ tag }) => tag === "template");
  if (scripts.length > MAX_SCRIPTS || templates.length > 1) return undefined;
  const [template] = templates;
  if (template === undefined && scripts.length === 0) return undefined;
  return {
    scripts: scripts.map((script) => readScript(script, source)),
    ...(template === undefined ? NO_TEMPLATE : readTemplate(template)),
  };
}

/** Returns the top-level elements. The parser throws at the first error. */
function parseBlocks(source: string): ElementNode[] | undefined {
  let nodes: readonly TemplateChildNode[] = [];
  const run = (): void => {
    nodes = parse(source, { parseMode: "sfc" }).children;
  };
  try {
    // Only `node:vm` can interrupt synchronous code.
    runInNewContext("run()", { run }, { timeout: MAX_PARSE_MS });
  } catch {
    return undefined;
  }
  return nodes.filter((node) => node.type === NodeTypes.ELEMENT);
}

function languageOf(block: ElementNode): string | undefined {
  const attributes = block.props.filter((prop) => prop.type === NodeTypes.ATTRIBUTE);
  const language = attributes.find(({ name }) => name === "lang")?.value?.content;
  return language === "" ? undefined : language;
}

/** The parser sets `innerLoc` on every top-level element. */
const contentOf = (block: ElementNode): SourceLocation => block.innerLoc ?? block.loc;

function readScript(block: ElementNode, component: string): Script {
  const content = contentOf(block);
  const padding = component.slice(0, content.start.offset).replaceAll(/[^\n]/g, " ");
  return { path: `script.${languageOf(block) ?? "js"}`, source: padding + content.source };
}

function readTemplate(block: ElementNode): Template {
  const isHtml = (languageOf(block) ?? "html") === "html";
  if (!isHtml) return { ...NO_TEMPLATE, unmeasurableLines: linesWithCode(contentOf(block)) };
  const code = descendantsOf(block).flatMap(codeOf);
  const uniqueLines = new Set(code.flatMap(({ lines }) => lines));
  const ranges = code.flatMap(({ range }) => range ?? []);
  return {
    templateLines: [...uniqueLines].toSorted((a, b) => a - b),
    multilineExpressions: ranges.filter(({ first, last }) => last > first),
    unmeasurableLines: [],
  };
}

/** Does not recurse, because the parser accepts deeper nesting than the call stack does. */
function descendantsOf(element: ElementNode): TemplateChildNode[] {
  const nodes = [...element.children];
  for (const node of nodes) {
    if (node.type !== NodeTypes.ELEMENT) continue;
    for (const child of node.children) nodes.push(child);
  }
  return nodes;
}

function codeOf(node: TemplateChildNode): Code[] {
  if (node.type === NodeTypes.INTERPOLATION)
    return [{ lines: linesWithCode(node.content.loc), range: rangeOf(node.loc) }];
  if (node.type !== NodeTypes.ELEMENT) return [];
  const name: Code = { lines: [node.loc.start.line] };
  const directives = node.props.filter((prop) => prop.type === NodeTypes.DIRECTIVE);
  return [name, ...directives.map(codeOfDirective)];
}

function codeOfDirective({ loc, exp: expression }: DirectiveNode): Code {
  const expressionLines = expression === undefined ? [] : linesWithCode(expression.loc);
  return { lines: [loc.start.line, ...expressionLines], range: rangeOf(loc) };
}

const rangeOf = ({ start, end }: SourceLocation): LineRange => ({ first: start.line, last: end.line });

function linesWithCode({ start, source }: SourceLocation): number[] {
  return source.split("\n").flatMap((text, index) => (MORE_THAN_PUNCTUATION.test(text) ? start.line + index : []));
}
