/** Builds and serves the site. See "Documentation" in CONTRIBUTING.md. */
import { cpSync, mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { execa } from "execa";
import { type PreviewServer, preview } from "vite";
import { type Tree, gitTree } from "../check/tree.ts";
import { brokenLinks } from "./links.ts";
import { sourcesOf } from "./sources.ts";

/** Installs the generator into `site`, which is the folder `site` or a copy of it. */
export async function installGenerator(site: string): Promise<void> {
  await execa("npm", ["ci", "--include=dev", "--prefer-offline", "--no-audit", "--no-fund"], { cwd: site });
}

/** Builds the manual of the repository at `root` into `site/dist`. Returns the broken links, and then leaves no site. */
export async function buildSite(root: string, site: string): Promise<readonly string[]> {
  const [source, output] = [join(site, ".source"), join(site, "dist")];
  for (const directory of [source, output]) rmSync(directory, { recursive: true, force: true });

  const { texts, copies, problems } = sourcesOf(gitTree(root));
  if (problems.length > 0) return problems;
  for (const [path, file] of copies) cpSync(join(root, file), join(source, path));
  for (const [path, text] of texts) {
    mkdirSync(dirname(join(source, path)), { recursive: true });
    writeFileSync(join(source, path), text);
  }

  // Under a test runner, NODE_ENV would otherwise select Vue's development build.
  const options = { cwd: site, env: { NODE_ENV: "production" }, stderr: ["pipe", "inherit"] } as const;
  await execa(process.execPath, ["node_modules/vitepress/bin/vitepress.js", "build"], options);

  const broken = brokenLinks(directoryTree(output));
  if (broken.length > 0) rmSync(output, { recursive: true });
  return broken;
}

function directoryTree(directory: string): Tree {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(directory, join(entry.parentPath, entry.name)));
  return { files: files.toSorted(), read: (file) => readFileSync(join(directory, file), "utf8") };
}

/** Serves `site/dist` on 127.0.0.1, at the first free port from `port`. VitePress's own preview would listen on every address. */
export const serveSite = (site: string, port: number): Promise<PreviewServer> =>
  preview({ root: site, configFile: false, appType: "mpa", preview: { host: "127.0.0.1", port } });
