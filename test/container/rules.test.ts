/** Tests each alert in deploy/rules.yml with promtool. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { expect, test } from "vitest";

const ROOT = join(import.meta.dirname, "..", "..");
const PULL_MS = 300_000;

test("A.02 every alert fires on its condition and not on near misses", { timeout: PULL_MS }, () => {
  const config = execFileSync("docker", ["compose", "config", "--format", "json"], { cwd: ROOT, encoding: "utf8" });
  const { image } = (JSON.parse(config) as { services: { prometheus: { image: string } } }).services.prometheus;
  const mounted = ["--volume", `${join(ROOT, "deploy")}:/rules:ro`];
  const promtool = ["run", "--rm", "--network", "none", "--entrypoint", "promtool", ...mounted, image];
  const out = execFileSync("docker", [...promtool, "test", "rules", "/rules/rules.test.yml"], { encoding: "utf8" });
  expect(out).toContain("SUCCESS");
});
