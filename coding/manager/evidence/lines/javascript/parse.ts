/** Parses a project's JavaScript, TypeScript and JSX. */
import { tsPlugin } from "@sveltejs/acorn-typescript";
import { type Node, type Options, Parser } from "acorn";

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

/** The end of `path` selects the syntax. Returns nothing if the text is not valid. */
export function parseScript(path: string, source: string): Node | undefined {
  if (/\.[cm]?ts$/.test(path)) return parseWith(Parser.extend(tsPlugin()), source, "module");
  const plain = path.endsWith(".tsx")
    ? undefined
    : (parseWith(Parser, source, "module") ?? parseWith(Parser, source, "script"));
  return plain ?? parseWith(Parser.extend(tsPlugin({ jsx: true })), source, "module");
}
