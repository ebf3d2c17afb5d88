/** Finds the places where a command, a project's settings or a tracked link names the user's checkout. */
import { readdirSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { unlessFailing } from "../../../shared/core/files.ts";
import { isWithin } from "../../../shared/core/paths.ts";
import { isInCheckout, projectDirectories, readText, trackedFiles, tryRealPath } from "../../setup/files.ts";
import type { Site } from "../../setup/site.ts";

/** The names of the files that can tell a build or test where code is, such as `Makefile` and `jest.config.js`. */
const SETTINGS =
  /^(?:go\.(?:mod|work)|Cargo\.toml|(?:GNUm|M|m)akefile|[Jj]ustfile|package\.json|pnpm-workspace\.yaml|tsconfig\.json|(?:jest|vite|vitest)\.config\.\w+|pyproject\.toml|setup\.cfg|(?:pytest|tox)\.ini|conftest\.py|Gemfile|Rakefile|composer\.json|phpunit\.xml(?:\.dist)?)$/;
/** These take effect even if Git ignores them. */
const LOCAL_SETTINGS = ["go.work", ".cargo/config.toml"];

/** A line such as `# comment` or `// comment`. */
const COMMENT_LINE = /^[ \t]*(?:#|\/\/).*/gm;
/** The character before a match that makes it the end of a longer path, as in `/mnt/home/app` or `$(ROOT)/home/app`. */
const ENDS_PATH = /[\w./)}-]/;
/** The text after a match that makes it the start of a longer name, as in `/home/app-2`. */
const CONTINUES_NAME = /^[\w.-]/;

function namesCheckout(site: Site, text: string): boolean {
  const home = site.shell["HOME"];
  const inHome = home && isWithin(home, site.repository) ? relative(home, site.repository) : "";
  const spellings = [
    site.repository,
    ...(inHome ? ["~", "$HOME", "${HOME}", "$(HOME)"].map((each) => `${each}/${inHome}`) : []),
  ];
  const code = text.replaceAll(site.path, "").replaceAll(COMMENT_LINE, "");
  return spellings.some((spelling) => {
    const parts = code.replaceAll("file://", " ").split(spelling);
    return parts
      .slice(1)
      .some((after, index) => !ENDS_PATH.test(parts[index]?.at(-1) ?? "") && !CONTINUES_NAME.test(after));
  });
}

/** Lists the tracked files that are links now. Reading each directory is much faster than asking about each file. */
function trackedLinks(site: Site): string[] {
  const directories = new Set(site.tracked.map((path) => dirname(path)));
  const links = new Set<string>();
  for (const directory of directories) {
    const entries = unlessFailing(() => readdirSync(join(site.path, directory), { withFileTypes: true })) ?? [];
    for (const entry of entries) if (entry.isSymbolicLink()) links.add(join(directory, entry.name));
  }
  return links.size === 0 ? [] : site.tracked.filter((path) => links.has(path));
}

export function findReferences(site: Site, commandLine: readonly string[]): string[] {
  const directories = new Set([".", ...projectDirectories(site, SETTINGS)]);
  const settings = [
    ...trackedFiles(site, SETTINGS).filter((path) => directories.has(dirname(path))),
    ...[...directories].flatMap((directory) => LOCAL_SETTINGS.map((name) => join(directory, name))),
  ];
  const isLinkToCheckout = (path: string): boolean => isInCheckout(site, tryRealPath(path) ?? path);
  return [
    ...(namesCheckout(site, commandLine.join(" ")) ? [`The command names your checkout, ${site.repository}.`] : []),
    ...settings
      .filter((path) => namesCheckout(site, readText(site.path, path)))
      .map((path) => `${path} names your checkout, ${site.repository}.`),
    ...trackedLinks(site)
      .filter((path) => isLinkToCheckout(join(site.path, path)))
      .map((path) => `${path} is a link into your checkout.`),
  ];
}
