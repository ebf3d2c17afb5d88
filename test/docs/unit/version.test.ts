/** `package.json` has the version. These files repeat it, and must change with it. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import manifest from "../../../package.json" with { type: "json" };

test.each([
  ["package-lock.json", /"name": "cotal",\s+"version": "(.+)"/g],
  ["deploy/helm/cotal/Chart.yaml", /^(?:appVersion|version): (.+)/gm],
  ["Dockerfile", /image\.version="(.+)"/g],
  ["docs/start/install.md", /cotal-(?:client-)?(\S+)\.tgz/g],
  ["docs/operate/upgrade.md", /^# Upgrade to (.+)/gm],
])("%s names the package's version", (file, pattern) => {
  const text = readFileSync(new URL(`../../../${file}`, import.meta.url), "utf8");
  expect(new Set([...text.matchAll(pattern)].map(([, version]) => version))).toEqual(new Set([manifest.version]));
});
