/** Lists the ignored files that the workspace has and a worktree lacks. Tests that fail only in the worktree may need them. */
import { existsSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import type { TestEvidence } from "../../contract/evidence.ts";
import { type Git, unlessGitFails } from "../processes/git.ts";
import { toolDirectoryOf } from "./extra-files.ts";
import type { WorktreeRecord } from "./records.ts";

const MAX_LISTED = 20;

/** What tests do not need from the checkout, other than the directories of `toolDirectoryOf`. */
const NOT_NEEDED = Object.values({
  // vendor/, .tox/, .pnp.cjs
  dependencies:
    /(?:^|\/)(?:(?:vendor|bower_components|Pods|deps|__pypackages__|\.(?:tox|nox|eggs|yarn|pnpm-store|bundle|terraform))\/|\.pnp\.)/,
  // .cache/, .parcel-cache/, .eslintcache, app.pyc
  caches:
    /(?:^|\/)(?:(?:\.[\w.-]*)?cache\/|\.\w+cache$|\.(?:gradle|turbo|nx|hypothesis|vite)\/)|\.(?:py[co]|tsbuildinfo)$/,
  // A copy of these would let the tests run the checkout's code instead of the change.
  products:
    /(?:^|\/)(?:dist|_?build|cotal-build|out|obj|\.(?:build|next|nuxt|output|svelte-kit))\/|\.(?:o|a|so|dylib|class)$/,
  // coverage/, .coverage, debug.log
  reports: /(?:^|\/)(?:(?:coverage|htmlcov|logs?|test-results|playwright-report)\/|\.coverage$|coverage\.\w+$)|\.log$/,
  // .idea/, .DS_Store, a.js~
  editors: /(?:^|\/)(?:\.(?:idea|vscode|claude|codex|gemini)\/|\.DS_Store$|Thumbs\.db$)|(?:~|\.sw[op])$/,
  // Cotal reads these from the checkout.
  cotal: /(?:^|\/)(?:\.cotal\/|cotal\.yaml$|\.worktreeinclude$)|^(?:do|review)\.js$/,
});

export async function findNotCopied(git: Git, record: WorktreeRecord): Promise<TestEvidence["notCopied"]> {
  const { repository, path, untrusted } = record;
  // Someone else's code gets no copies, and its evidence must not tell what the workspace has.
  if (untrusted !== undefined) return undefined;
  const listing = ["ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--directory"];
  const entries = (await git.list(repository, listing).catch(unlessGitFails)) ?? [];
  // Git lists a directory that has only ignored files, and then those files too.
  const innermost = entries.filter((entry, index) => !entry.endsWith("/") || !entries[index + 1]?.startsWith(entry));
  // A virtual environment can have any name, and may ignore its own content.
  const isInstalled = (entry: string): boolean =>
    toolDirectoryOf(entry) !== undefined ||
    [entry, dirname(entry)].some((directory) => existsSync(join(repository, directory, "pyvenv.cfg")));
  const missing = innermost.filter(
    (entry) =>
      !NOT_NEEDED.some((pattern) => pattern.test(entry)) && !isInstalled(entry) && !existsSync(join(path, entry)),
  );
  if (missing.length === 0) return undefined;
  const rank = (entry: string): number => (basename(entry).startsWith(".env") ? 0 : 1);
  return { count: missing.length, paths: missing.toSorted((a, b) => rank(a) - rank(b)).slice(0, MAX_LISTED) };
}
