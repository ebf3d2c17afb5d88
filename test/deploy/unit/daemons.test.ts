/** The deploy files agree with the table of daemons. */
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { DAEMONS, DAEMON_NAMES, daemonVariable } from "../../../shared/identity/keys/daemons.ts";

const ROOT = join(import.meta.dirname, "..", "..", "..");
const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");
const captures = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, first = ""]) => first);

const compose = read("docker-compose.yml");
const containers = DAEMON_NAMES.flatMap((name) => DAEMONS[name].containers);

/** The lines of a compose service, followed by those of the top-level anchors that it merges. */
function service(name: string): string {
  const [own = ""] = captures(compose, new RegExp(`^ {2}${name}:\\n((?: {4}.*\\n)+)`, "gm"));
  const merged = captures(own, /<<: \*(\w+)/g).flatMap((anchor) =>
    captures(compose, new RegExp(`&${anchor}\\n((?: .*\\n)+)`, "g")),
  );
  return [own, ...merged].join("");
}

test("the table lists every daemon in services/ and in the compose file", () => {
  const programs = readdirSync(join(ROOT, "services")).filter((name) =>
    existsSync(join(ROOT, "services", name, "main.ts")),
  );
  expect(programs.toSorted()).toEqual([...DAEMON_NAMES, "trust"].toSorted());
  expect(captures(compose, /^ {2}([\w-]+):\n {4}<<: \*daemon$/gm).toSorted()).toEqual(containers.toSorted());
});

describe.each(DAEMON_NAMES)("%s", (name) => {
  const { semiSpaceMib, containers: own } = DAEMONS[name];

  test("has a key volume that the initialiser fills and the image's user owns", () => {
    expect(service("spaces")).toContain(`- keys-${name}:/keys/${name}\n`);
    expect(compose).toContain(`\n  keys-${name}:\n`);
    expect(read("Dockerfile")).toMatch(new RegExp(`install -d -o 1000 .* /keys/${name} `));
  });

  test.each(own)("container %s runs it with only its own keys", (container) => {
    const text = service(container);
    expect(text).toMatch(new RegExp(`--max-semi-space-size=${semiSpaceMib}, \\S*services/${name}/main\\.`));
    expect(text).toContain(`${daemonVariable(name, "KEYS")}: /keys/{space}\n`);
    expect(captures(text, /(keys-[^\s"\]]+)/g)).toEqual([`keys-${name}:/keys:ro,nocopy`]);
  });

  test.each(own)("container %s is scraped, has alerts and is configured for a cluster", (container) => {
    for (const file of ["deploy/prometheus.yml", "deploy/prometheus-broker.yml"]) {
      expect(read(file)).toContain(`job_name: ${container}\n    dns_sd_configs: [{ names: [${container}]`);
    }
    const rules = read("deploy/rules.yml");
    expect(rules).toContain(`absent(up{job="${container}"})`);
    const jobs = captures(rules, /process_resident_memory_bytes\{job=~"([^"]+)"/g).join("|");
    expect(container).toMatch(new RegExp(`^(?:${jobs})$`));
    expect(read("deploy/cluster.yml")).toContain(`\n  ${container}:`);
  });
});
