/**
 * Finds the statements of a JavaScript or TypeScript file that its changed lines belong to.
 *
 * As in Istanbul, a line ran if a statement that starts on it ran. A line that only continues a statement counts with
 * that statement. Comments, types, imports, brackets and the headers of functions and classes belong to none.
 */
import { tsPlugin } from "@sveltejs/acorn-typescript";
import { type Options, Parser } from "acorn";
import { type Node, childrenOf } from "../../../../../shared/workflows/language/syntax/tree.ts";

/** Both count from 0, as in V8 and in source maps. */
type Position = { readonly line: number; readonly column: number };

export type Statement = {
  /** For `if`, `for` and the like, this is only the header. */
  readonly start: Position;
  readonly end: Position;
  /** The changed lines that ran if this statement did. They count from 1. */
  readonly lines: number[];
  /** Whether V8 can stop at such a statement unless it is unreachable. It cannot at `while (true)`, for example. */
  readonly needsPlace: boolean;
};

const OPTIONS: Options = {
  ecmaVersion: "latest",
  locations: true,
  allowReturnOutsideFunction: true,
  allowAwaitOutsideFunction: true,
  allowImportExportEverywhere: true,
};
/** The TypeScript parser backtracks, which can take exponential time. It may read this many tokens per character. */
const TOKENS_PER_CHARACTER = 4;
const FREE_TOKENS = 20_000;
/** JavaScript takes these for line breaks, and Git does not. */
const OTHER_LINE_BREAK = /\r(?!\n)|[\u2028\u2029]/;

const NEEDS_PLACE = new Set(["ExpressionStatement", "ReturnStatement", "ThrowStatement"]);
const JUMPS = new Set(["BreakStatement", "ContinueStatement"]);
const HAS_HEADER = /^(?:If|For|ForIn|ForOf|While|Switch|With)Statement$/;
const FUNCTION_OR_CLASS = /^(?:Function|ArrowFunction|Class)(?:Declaration|Expression)$/;
/** The nodes of TypeScript that contain code. */
const TYPESCRIPT_CODE = /^TS(?:\w+Expression|TypeAssertion|Module(?:Declaration|Block)|ExportAssignment)$/;

/** The fields that this file reads, whichever kind of node has them. */
type Fields = {
  readonly type: string;
  readonly declare?: boolean;
  readonly directive?: string;
  readonly body?: Node;
  readonly consequent?: Node;
  readonly cases?: readonly Node[];
  readonly value?: unknown;
  readonly declaration?: Node;
  readonly declarations?: readonly { readonly init?: Node | null }[];
};
const fieldsOf = (node: Node): Fields => node as Fields;

function parseWith(Chosen: typeof Parser, source: string, sourceType: "module" | "script"): Node | undefined {
  let tokens = FREE_TOKENS + source.length * TOKENS_PER_CHARACTER;
  // Acorn's types leave out its internals.
  const parser = Reflect.construct(Chosen, [{ ...OPTIONS, sourceType }, source]) as Parser & { nextToken: () => void };
  const nextToken = parser.nextToken.bind(parser);
  parser.nextToken = () => {
    if ((tokens -= 1) < 0) throw new RangeError("too much backtracking");
    nextToken();
  };
  try {
    return parser.parse();
  } catch {
    return undefined;
  }
}

function parse(path: string, source: string): Node | undefined {
  if (/\.[cm]?ts$/.test(path)) return parseWith(Parser.extend(tsPlugin()), source, "module");
  const plain = path.endsWith(".tsx")
    ? undefined
    : (parseWith(Parser, source, "module") ?? parseWith(Parser, source, "script"));
  return plain ?? parseWith(Parser.extend(tsPlugin({ jsx: true })), source, "module");
}

const isDefinition = (node: Node | null | undefined): boolean => !node || FUNCTION_OR_CLASS.test(node.type);

/** Whether running the node does more than give a name to a function or a class. */
function isExecutable(node: Node, parent: Node): boolean {
  const { type, directive, declaration, declarations } = fieldsOf(node);
  if (NEEDS_PLACE.has(type) || JUMPS.has(type) || HAS_HEADER.test(type)) return directive === undefined;
  if (type === "ExportDefaultDeclaration")
    return !isDefinition(declaration) && !/^(?:TS|Identifier)/.test(declaration?.type ?? "");
  if (type === "VariableDeclaration")
    return !HAS_HEADER.test(parent.type) && declarations?.some(({ init }) => !isDefinition(init)) === true;

  const isArrowBody = parent.type === "ArrowFunctionExpression" && fieldsOf(parent).body === node;
  const isFieldValue = parent.type === "PropertyDefinition" && fieldsOf(parent).value === node;
  return (isArrowBody || isFieldValue) && type !== "BlockStatement" && !isDefinition(node);
}

function statementOf(node: Node): Statement {
  const { body, consequent, cases } = fieldsOf(node);
  const afterHeader = HAS_HEADER.test(node.type) ? (body ?? consequent ?? cases?.[0]) : undefined;
  const positionOf = ({ line, column }: Position = { line: 1, column: 0 }): Position => ({ line: line - 1, column });
  return {
    start: positionOf(node.loc?.start),
    end: positionOf(afterHeader?.loc?.start ?? node.loc?.end),
    lines: [],
    needsPlace: NEEDS_PLACE.has(node.type),
  };
}

function isType(node: Node): boolean {
  const { type, declare } = fieldsOf(node);
  return declare === true || (type.startsWith("TS") && !TYPESCRIPT_CODE.test(type));
}

/** What is inside these belongs to no statement around them. */
const startsAgain = ({ type }: Node): boolean =>
  FUNCTION_OR_CLASS.test(type) || type === "BlockStatement" || type === "SwitchCase";

/** Returns nothing if the file cannot be parsed. */
export function changedStatements(path: string, source: string, changed: readonly number[]): Statement[] | undefined {
  const program = OTHER_LINE_BREAK.test(source) ? undefined : parse(path, source.replace(/^\uFEFF/, ""));
  if (program === undefined) return undefined;

  const starting = new Map<number, Statement[]>();
  const continuing = new Map<number, Statement[]>();
  const add = (map: Map<number, Statement[]>, line: number, statement: Statement): void => {
    const known = map.get(line) ?? [];
    if (known.at(-1) !== statement) known.push(statement);
    map.set(line, known);
  };
  const pending: { node: Node; owner: Statement | undefined }[] = [{ node: program, owner: undefined }];
  for (const { node: parent, owner: around } of pending) {
    for (const node of childrenOf(parent).filter((child) => !isType(child))) {
      const own = isExecutable(node, parent) ? statementOf(node) : undefined;
      const owner = own ?? (startsAgain(node) ? undefined : around);
      if (own !== undefined) add(starting, own.start.line + 1, own);
      // A name or a literal, as opposed to a bracket.
      if (owner !== undefined && node.loc && childrenOf(node).length === 0)
        for (let line = node.loc.start.line; line <= node.loc.end.line; line += 1) add(continuing, line, owner);
      pending.push({ node, owner });
    }
  }

  const found = new Set<Statement>();
  const texts = source.split("\n");
  for (const line of changed.filter((each) => texts[each - 1]?.trim() !== "")) {
    for (const statement of new Set(starting.get(line) ?? continuing.get(line))) {
      statement.lines.push(line);
      found.add(statement);
    }
  }
  return [...found];
}
