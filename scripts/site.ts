/** `npm run site:build` and `npm run site:preview`. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { buildSite, installGenerator, serveSite } from "./site/build.ts";

const ROOT = join(import.meta.dirname, "..");
const SITE = join(ROOT, "site");
const PREVIEW_PORT = 4173;

function fail(message: string): void {
  console.error(message);
  process.exitCode = 1;
}

async function build(): Promise<void> {
  console.log("Installing the generator into site/node_modules");
  await installGenerator(SITE);
  console.log("Building the site");
  const broken = await buildSite(ROOT, SITE);
  if (broken.length > 0) return fail(`${broken.join("\n")}\nThe site was not built, because it has broken links.`);
  console.log("Built site/dist. To read it, run: npm run site:preview");
}

async function preview(): Promise<void> {
  if (!existsSync(join(SITE, "dist", "index.html"))) return fail("There is no site yet. Run: npm run site:build");
  const server = await serveSite(SITE, PREVIEW_PORT);
  console.log(`The site is at ${String(server.resolvedUrls?.local[0])}. Press Ctrl-C to stop.`);
}

await (process.argv.includes("--preview") ? preview() : build());
