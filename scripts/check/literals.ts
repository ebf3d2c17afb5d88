/**
 * Finds NATS subjects and inbox prefixes that are hard-coded outside the features' `contract` and `rows`. Tests are exempt, because a
 * test that used the subject builders would repeat their mistakes.
 */
import { HOLE, SOURCE_FILE, literalText, parseSource, walk } from "./source.ts";
import { type Finding, type Tree } from "./tree.ts";

const EXEMPT = /^(?:shared\/[^/]+\/(?:contract|rows)[/.]|test\/|scripts\/check\/)/;

/** Excludes file names such as `cotal.json`, but not `cotal.json.x`. */
const FILE_NAME = "(?:js|ts|json|ya?ml|toml|conf|log|pid|md|db)(?![\\w.])";
/** Excludes built-ins of the workflow language such as `cotal.input`, but not `cotal.input.x`. */
const WORKFLOW_BUILTIN = "(?:input|output|call|post|exec|child|continueAsNew|defer)(?![\\w.])";

const PATTERNS: readonly { readonly what: string; readonly pattern: RegExp }[] = [
  {
    what: "a wire subject",
    // The lookbehind excludes `.cotal`, `ai.cotal.x` and `./cotal.ts`.
    pattern: new RegExp(
      `(?<![\\w./@-])cotal\\.(?!${FILE_NAME}|${WORKFLOW_BUILTIN})(?:[a-z0-9_*>${HOLE}]|(?<=^cotal\\.)$)`,
    ),
  },
  { what: "a broker subject", pattern: /\$(?:JS|KV|SYS|O)\./ },
  { what: "an inbox", pattern: /_INBOX/ },
];

export function checkLiterals(tree: Tree): Finding {
  const problems: string[] = [];
  for (const file of tree.files) {
    if (EXEMPT.test(file) || !SOURCE_FILE.test(file)) continue;
    const source = parseSource(file, tree.read(file));
    for (const node of walk(source.program)) {
      const text = literalText(node);
      if (text === undefined) continue;
      for (const { what, pattern } of PATTERNS) {
        if (!pattern.test(text)) continue;
        const excerpt = JSON.stringify(text.replaceAll(HOLE, "${…}").slice(0, 60));
        problems.push(
          `${file}:${source.lineOf(node)}: hard-codes ${what}: ${excerpt}; build it in a feature's contract or rows`,
        );
      }
    }
  }
  return { problems };
}
