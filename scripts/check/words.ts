/**
 * Finds machine-specific paths and registry addresses, which would not work for anyone else. In shipped code and its
 * READMEs, it also finds words that have been replaced by standard terms.
 */
import { type Finding, type Tree } from "./tree.ts";

/** These files contain the patterns themselves. */
const EXEMPT: ReadonlySet<string> = new Set(["scripts/check/words.ts", "test/scripts/unit/words.test.ts"]);

type Word = { readonly what: string; readonly pattern: RegExp };

const WORDS: readonly Word[] = [
  { what: "a machine-specific path", pattern: /(?<![\w.\-})\]])\/(?:work|root|Users\/\w+)(?![\w-])/ },
  { what: "a package registry", pattern: /\/\/registry\.|\bregistry\.(?:npmjs|yarnpkg|npmmirror)\.|_authToken/ },
];

const SHIPPED = /^(?:shared|services|launcher|cli|console|coding)\//;

/**
 * Stored data and the wire protocol have these words, so one is allowed in quotes, as a field (`plane:`, `.plane`), and inside
 * a name such as `auth-plane`, `plane.json` or `face.capability`.
 */
const REPLACED_WORDS: readonly Word[] = [
  {
    what: "a plane (write primary, stack, category or service)",
    pattern: /(?<![\w"`.-])planes?(?![\w"`:]|\.json)|\b[pP]lane[A-Z]\w*|\bPlane\b|\w*[a-z]Planes?(?![a-z])\w*/,
  },
  {
    what: "a face (write listener)",
    pattern: /(?<![\w"`.-])faces?(?![\w"`:]|\.capability)|\bface[A-Z]\w*|\w*Faces?(?![a-z])\w*/,
  },
  { what: "a secret a capability (write access secret)", pattern: /\bcapability (?:file|header|secret)\b/ },
];

export function checkWords(tree: Tree): Finding {
  const problems: string[] = [];
  for (const file of tree.files) {
    if (EXEMPT.has(file)) continue;
    const text = tree.read(file);
    if (text.includes("\0")) continue; // binary
    const words = SHIPPED.test(file) ? [...WORDS, ...REPLACED_WORDS] : WORDS;
    for (const [index, line] of text.split("\n").entries()) {
      for (const { what, pattern } of words) {
        const word = pattern.exec(line)?.[0];
        if (word !== undefined) problems.push(`${file}:${index + 1}: names ${what}: ${word}`);
      }
    }
  }
  return { problems };
}
