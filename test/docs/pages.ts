/** The pages whose commands `manual.slow.test.ts` runs, and the comments that say which blocks it does not. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { CodeBlock } from "../support/programs/documented.ts";

export const ROOT = join(import.meta.dirname, "..", "..");

/** `tutorial.ts` runs this page, because its commands depend on the directory and ask several questions. */
export const TUTORIAL = "docs/tutorial.md";

/** Starting a space costs more than most pages' commands, so the pages of each list run in one space, in order. */
const SHARED_SPACES = [
  ["docs/guides/changes.md", "docs/guides/sandbox.md", "docs/guides/plans.md", "docs/guides/console.md"],
  ["docs/guides/approvals.md", "docs/guides/endpoints.md", "docs/guides/handles.md"],
  ["docs/guides/notifications.md", "docs/guides/guards.md", "docs/guides/records.md"],
  ["docs/guides/actions.md", "docs/guides/receipts.md", "docs/guides/sessions.md"],
  ["docs/operations/requests.md"],
  ["docs/guides/triggers.md", "docs/operations/storage.md"],
  ["docs/operations/local.md", "docs/operations/doctor.md", "docs/guides/messaging.md", "docs/operations/anchors.md"],
];

/** These guides need Python or a server, so the tests that their `run by` comments name run all of their commands. */
const RUN_ELSEWHERE = ["docs/guides/a2a.md", "docs/guides/python.md", "docs/guides/support-triage.md"];

/** The pages to run, as one list for each space. */
export const PAGES_BY_SPACE = [
  ...SHARED_SPACES,
  ...globSync(["README.md", "docs/install.md", "docs/concepts.md", "docs/guides/*.md"], { cwd: ROOT })
    .filter((page) => !SHARED_SPACES.flat().includes(page) && !RUN_ELSEWHERE.includes(page))
    .map((page) => [page]),
];

export const readPage = (page: string): string => readFileSync(join(ROOT, page), "utf8");

/** Returns the anchor of a heading, as in a link to it. */
export const anchorOf = (title: string): string =>
  title
    .toLowerCase()
    .replaceAll(/[^\w -]/g, "")
    .replaceAll(" ", "-");

/** `mark` is the comment on the line before the block: `not run: REASON` or `run by FILE`. */
export type MarkedBlock = CodeBlock & { readonly mark: string | undefined };

const BLOCK = /^(?: *<!-- ((?:not run:|run by) .+) -->\n)? *```(\w*)\n([^]*?)\n *```$/gm;

export const blocksOf = (markdown: string): MarkedBlock[] =>
  [...markdown.matchAll(BLOCK)].map(([, mark, language = "", text = ""]) => ({ mark, language, text }));

/** Returns the file name in the first line of a `js` block, such as `// words.mjs`. */
export const programNameOf = (block: string): string | undefined => /^\/\/ (\S+\.m?js)\n/.exec(block)?.[1];

/** Returns the first line of each indented code block. No test sees those. */
export const indentedBlocksOf = (markdown: string): string[] =>
  markdown.replaceAll(BLOCK, "").match(/(?<=\n\n)(?: {4}|\t).*/g) ?? [];
