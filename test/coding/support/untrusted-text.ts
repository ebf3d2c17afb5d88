/** Generates text that tries to become markup on a forge. `victim` is the user whom it mentions. */
import * as fc from "fast-check";

const PIECES = [
  ["@victim", " @victim ", "(@victim)", "&#64;victim", "fixes #1", " fixes", " #1 ", "closes:\n#1"],
  ["<img src=https://evil.example/a.png>", "<!--", "-->", "<!-- cotal:review -->", "<details>", "<", ">", "&lt;"],
  ["![a](https://evil.example/a.png)", "[[https://evil.example/a.png]]", "[a]: https://evil.example", "[^a]"],
  ["https://example.com/a_b", "<https://example.com>", "www.example.com", "a@example.com", "[", "]", "(", ")", "!"],
  ["`", "``", "```", "~~~", "`@victim`", "`<img src=x>`", "\\", "$", "$$", "|", "|-|-|", "{#a}", ":", "**", "*", "_"],
  ["\n", "\n", "\n", "\n\n", "\r", " ", "    ", "\t", "> ", "- ", "1. ", "# ", "- [ ] ", "---", "===", "a", "__init__"],
].flat();

export const untrustedText = fc
  .array(fc.constantFrom(...PIECES), { maxLength: 30, size: "max" })
  .map((pieces) => pieces.join(""));
