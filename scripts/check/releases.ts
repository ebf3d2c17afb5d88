/**
 * Keeps code for earlier releases out of the main path. Only a migration may name a release, because only it converts that
 * release's data. Other code describes the form that it reads.
 */
import { type Finding, type Tree } from "./tree.ts";

const SOURCE = /^(?:cli|coding|console|deploy|exports|launcher|services|shared)\/|^(?:Dockerfile|[\w-]+\.ya?ml)$/;
const MIGRATIONS = /(?:^|\/)migrations\//;

/** Three numbers, but not a part of an address such as 10.0.7.0. */
const VERSION = /(?<![\d.])\d+\.\d+\.\d+(?!\.?\d)/g;
/** Every later release has a page with its upgrade steps. */
const FIRST_RELEASE = "0.1.0";
const RELEASE_PAGE = /^docs\/releases\/(.+)\.md$/;

/** These lines have this version's own number, or that of the previous release. */
const OWN_VERSIONS: readonly (readonly [file: string, line: RegExp])[] = [
  ["Dockerfile", /image\.version=|cotal-rolling-from=/],
  ["deploy/helm/cotal/Chart.yaml", /^(?:version|appVersion):/],
];

export function checkReleases(tree: Tree): Finding {
  const problems: string[] = [];
  const releases = new Set([FIRST_RELEASE, ...tree.files.flatMap((file) => RELEASE_PAGE.exec(file)?.[1] ?? [])]);
  for (const file of tree.files) {
    if (!SOURCE.test(file) || MIGRATIONS.test(file)) continue;
    if (file.endsWith("/compat.ts"))
      problems.push(`${file}: code for old programs is not kept; migrate their data instead`);
    for (const [index, line] of tree.read(file).split("\n").entries()) {
      const release = line.match(VERSION)?.find((version) => releases.has(version));
      if (release === undefined || OWN_VERSIONS.some(([path, own]) => path === file && own.test(line))) continue;
      problems.push(`${file}:${index + 1}: names the release ${release} outside a folder of migrations`);
    }
  }
  return { problems };
}
