/** Finds machine-specific paths and registry addresses, which would not work for anyone else. */
import { type Finding, type Tree } from "./tree.ts";

/** These files contain the patterns themselves. */
const EXEMPT: ReadonlySet<string> = new Set(["scripts/check/words.ts", "test/scripts/unit/words.test.ts"]);

const WORDS: readonly { readonly what: string; readonly pattern: RegExp }[] = [
  { what: "a machine-specific path", pattern: /(?<![\w.\-})\]])\/(?:work|root|Users\/\w+)(?![\w-])/ },
  { what: "a package registry", pattern: /\/\/registry\.|\bregistry\.(?:npmjs|yarnpkg|npmmirror)\.|_authToken/ },
];

export function checkWords(tree: Tree): Finding {
  const problems: string[] = [];
  for (const file of tree.files) {
    if (EXEMPT.has(file)) continue;
    const text = tree.read(file);
    if (text.includes("\0")) continue; // binary
    for (const [index, line] of text.split("\n").entries()) {
      for (const { what, pattern } of WORDS) {
        const word = pattern.exec(line)?.[0];
        if (word !== undefined) problems.push(`${file}:${index + 1}: names ${what}: ${word}`);
      }
    }
  }
  return { problems };
}
