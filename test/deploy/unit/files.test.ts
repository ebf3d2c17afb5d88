/** Compose files, settings, alerts and their documentation are consistent. */
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import { FEW_CLOSED_CLIENTS, NO_SUBJECT_CACHE } from "../../../services/trust/server-config.ts";
import { MAX_LOGIN_SECONDS, REQUIRED_CONTROL_LINE, REQUIRED_PAYLOAD } from "../../../shared/profiles/size-limits.ts";

const ROOT = join(import.meta.dirname, "..", "..", "..");
const textOf = (...path: string[]): string => readFileSync(join(ROOT, ...path), "utf8");
const found = (pattern: RegExp, text: string): string[] => [
  ...new Set([...text.matchAll(pattern)].map(([, name = ""]) => name)),
];

const overlays = readdirSync(join(ROOT, "deploy")).filter((name) =>
  [
    "alerts.yml",
    "broker-tls.yml",
    "cluster.yml",
    "forge.yml",
    "observability.yml",
    "public.yml",
    "second-space.yml",
    "space-daemons.yml",
    "websocket.yml",
  ].includes(name),
);
const compose = [
  textOf("docker-compose.yml"),
  ...["images.yml", ...overlays].map((name) => textOf("deploy", name)),
].join("\n");

test("A.05 .env.example lists exactly the variables that compose files read", () => {
  const read = found(/\$\{(COTAL_[A-Z0-9_]+)/g, compose + textOf("deploy", "program.yml"));
  const documented = found(/^#?(COTAL_[A-Z0-9_]+)=/gm, textOf(".env.example"));
  expect(overlays.length).toBe(9);
  expect(documented.toSorted()).toEqual(read.toSorted());
  expect(textOf(".env.example").match(/^(?!#|$).*/gm)).toEqual(["COTAL_IDP_REQUIRED_CLAIMS=email=*@example.invalid"]);
});

/** Splits a compose file into services by indentation, which avoids a YAML parser. */
function servicesOf(...path: string[]): Map<string, string> {
  const [, section = ""] = /^services:\n([^]*?)(?=^\S|$(?![^]))/m.exec(textOf(...path)) ?? [];
  const parts = section.split(/^ {2}(?=[a-z])/m).slice(1);
  return new Map(parts.map((part) => [part.slice(0, part.indexOf(":")), part]));
}

const base = servicesOf("docker-compose.yml");
const of = (services: ReadonlyMap<string, string>, name: string): string => services.get(name) ?? "";
const DAEMONS = ["provisioner", "auth-plane", "auth-edge", "delivery", "workflow", "serving", "a2a"];

describe("A.05 container configuration", () => {
  test("each service has a read-only root, no capability and bounded logs, in the overlays too", () => {
    const tight = /^x-tight[^]*?(?=\n\n)/m.exec(textOf("docker-compose.yml"))?.[0] ?? "";
    const daemon = /^x-daemon[^]*?(?=\n\n)/m.exec(textOf("docker-compose.yml"))?.[0] ?? "";
    expect(daemon).toContain("*tight");
    const own = overlays.flatMap((name) =>
      [...servicesOf("deploy", name)].filter(([, text]) => /^ {4}image:/m.test(text)),
    );
    const all = [...base, ...own];
    expect(all.map(([name]) => name)).toEqual(
      expect.arrayContaining([...DAEMONS, "broker", "trust", "cli", "grafana"]),
    );
    for (const [name, text] of all) {
      const said = /\*(?:tight|daemon)\b/.test(text) ? tight : text;
      const missing = ["read_only: true", "cap_drop: [ALL]", "no-new-privileges:true", "logging:"].filter(
        (line) => !said.includes(line),
      );
      expect([name, missing]).toEqual([name, []]);
    }
  });

  test("each daemon mounts only its own keys, read-only, and only one-shot or offline containers mount all", () => {
    const mounts = (name: string): string[] =>
      found(/\b((?:state|desk|keys-[a-z0-9]+):\/[^\s,\]]*(?:,nocopy)?)/g, of(base, name));
    expect(DAEMONS.map(mounts)).toEqual([
      ["keys-provisioner:/keys:ro,nocopy"],
      ["keys-auth:/keys:ro,nocopy"],
      ["keys-auth:/keys:ro,nocopy"],
      ["keys-delivery:/keys:ro,nocopy"],
      ["keys-workflow:/keys:ro,nocopy"],
      ["keys-serving:/keys:ro,nocopy"],
      ["keys-a2a:/keys:ro,nocopy"],
    ]);
    expect([...base.keys()].filter((name) => mounts(name).some((one) => one.startsWith("state:")))).toEqual([
      "trust",
      "spaces",
      "renewer",
    ]);
    expect(of(base, "renewer")).toContain("network_mode: none");
    expect(mounts("renewer")).toEqual(mounts("spaces").map((mount) => `${mount}:nocopy`));
    for (const name of ["trust", "spaces"]) expect(of(base, name)).not.toContain("restart:");
  });

  test("every mounted file exists, and every volume and network is declared", () => {
    const declared = found(/^ {2}([a-z0-9-]+):(?: [{&*].*)?$/gm, compose);
    // The operator's own certificate. In images.yml, paths start in deploy/.
    const files = found(/(?:- |\[|")(\.\/[^:\s"]+):\//g, compose).filter(
      (file) => !["./deploy/tls", "./tls", "./deploy/forge"].includes(file),
    );
    expect(files.length).toBeGreaterThan(6);
    expect(files.filter((file) => !existsSync(join(ROOT, file)))).toEqual([]);
    const volumes = found(/(?:- |\[|, )([a-z][a-z0-9-]*):\//g, compose);
    expect(volumes.length).toBeGreaterThan(8);
    expect(volumes.filter((name) => !declared.includes(name))).toEqual([]);
    for (const list of found(/networks: \[([^\]]*)\]/g, compose)) {
      expect(list.split(", ").filter((name) => !["plane", "outside", "agents"].includes(name))).toEqual([]);
    }
    for (const program of found(/((?:services|cli)\/[a-z0-9/]+\.(?:ts|js))/g, compose)) {
      expect([program, existsSync(join(ROOT, program))]).toEqual([program, true]);
    }
  });
});

test("A.03 daemon replicas have distinct ports and names, and time to drain", () => {
  for (const name of DAEMONS) {
    expect(of(base, name)).not.toContain("container_name");
    for (const host of found(/:-((?:[\d.]+:)?[\d-]+)\}:\d/g, of(base, name))) expect(host).toMatch(/\d-\d/);
  }
  expect(found(/:-((?:[\d.]+:)?[\d-]+)\}:\d/g, of(base, "auth-edge"))).toHaveLength(1);
  expect(of(base, "auth-edge")).toContain('"127.0.0.1::7480"');
  const grace = Number(/^x-daemon[^]*?stop_grace_period: (\d+)s/m.exec(textOf("docker-compose.yml"))?.[1]);
  expect(grace * 1000).toBeGreaterThan(
    Number(/`COTAL_DRAIN_MS` \| `(\d+)`/.exec(textOf("docs", "reference/settings.md"))?.[1]),
  );
});

describe("A.06 the three-broker overlay", () => {
  const cluster = servicesOf("deploy", "cluster.yml");
  const brokers = ["broker", "broker-2", "broker-3"];

  test("three copies of each stream, two of each daemon, and every server is known to all of them", () => {
    expect(of(cluster, "provisioner")).toContain('COTAL_REPLICAS: "3"');
    const servers = /&servers (\S+)/.exec(textOf("deploy", "cluster.yml"))?.[1]?.split(",");
    expect(servers).toEqual(brokers.map((name) => `nats://${name}:4222`));
    for (const name of [...DAEMONS, "spaces"]) expect(of(cluster, name)).toContain("COTAL_SERVERS: *servers");
    for (const name of DAEMONS) expect(of(cluster, name)).toContain("replicas: 2");
    expect(of(cluster, "trust")).toContain(`COTAL_BROKERS: "${brokers.join(",")}"`);
  });

  test("brokers share a configuration but not names or stores, and provisioning waits for all", () => {
    for (const name of brokers) {
      const text = of(cluster, name);
      expect(text).toContain("nats-cluster.conf");
      if (name === "broker") continue;
      expect(text).toContain(`{ NATS_SERVER_NAME: ${name} }`);
      expect(text).toContain(`- ${name}-data:/data\n`);
      // The first broker publishes the host port.
      expect(text).toContain("ports: !reset []");
      expect(of(cluster, "spaces")).toContain(`${name}: { condition: service_healthy }`);
    }
    expect(textOf("deploy", "nats-cluster.conf")).toContain("include nats-server.conf");
  });
});

test("every overlay service has an image or builds on an existing service", () => {
  for (const name of overlays) {
    for (const [service, text] of servicesOf("deploy", name)) {
      const isKnown = base.has(service) || /^ {4}(?:image: \S+:[\w.-]+\}?$|extends: )/m.test(text);
      expect([name, service, isKnown]).toEqual([name, service, true]);
    }
  }
  const extended = found(/extends: \{ file: docker-compose\.yml, service: ([a-z-]+) \}/g, compose);
  expect(extended.filter((service) => !base.has(service))).toEqual([]);
});

test("the public overlay serves what it mounts, on the port that is published", () => {
  const edge = of(servicesOf("deploy", "public.yml"), "auth-edge");
  const [folder = "none"] = found(/deploy\/tls:(\/[a-z]+):ro/g, edge);
  expect(found(/TLS_(?:CERT|KEY): (\S+)/g, edge)).toEqual([`${folder}/fullchain.pem`, `${folder}/privkey.pem`]);
  const [port = "none"] = found(/COTAL_AUTH_PUBLIC: \$\{COTAL_AUTH_PUBLIC:-[\d.]+:(\d+)\}/g, edge);
  expect(of(base, "auth-edge")).toMatch(new RegExp(`COTAL_EXCHANGE_PUBLISH:-[^}]*\\}:${port}"`));
});

test("PH.01 the broker configuration has the limits that credentials depend on", () => {
  const config = textOf("nats-server.conf");
  expect(config).toContain(`max_control_line: ${REQUIRED_CONTROL_LINE}`);
  expect(Number(/max_payload: (\d+)/.exec(config)?.[1])).toBeGreaterThanOrEqual(REQUIRED_PAYLOAD);
  // Must be explicit: with TLS the default follows `tls.timeout` and exceeds the connection checker's wait.
  const [login = "none"] = found(/^authorization \{ timeout: (\d+) \}$/gm, config);
  expect(Number(login)).toBeLessThanOrEqual(MAX_LOGIN_SECONDS);
  expect(config).toContain(NO_SUBJECT_CACHE);
  expect(config).toContain(FEW_CLOSED_CLIENTS);
  expect(config).toContain('SYNC_INTERVAL: "always"');
  expect(config).toContain("type: full");
});

describe("alerts", () => {
  const rules = textOf("deploy", "rules.yml");

  test("every alert has one runbook, and every runbook has an alert", () => {
    const alerts = found(/alert: (\w+)/g, rules);
    expect(alerts.length).toBeGreaterThan(10);
    const runbooks = textOf("docs", "operate/alerts.md").match(/(?<=^### ).+(?=\n\n[^#])/gm);
    expect(runbooks?.toSorted()).toEqual(alerts.toSorted());
  });

  test("each links to its own runbook", () => {
    const { groups } = parse(rules) as {
      groups: { rules: { alert?: string; annotations?: { runbook?: string } }[] }[];
    };
    const alerts = groups.flatMap((group) => group.rules).filter(({ alert }) => alert !== undefined);
    for (const { alert = "", annotations } of alerts)
      expect(annotations?.runbook).toBe(`docs/operate/alerts.md#${alert.toLowerCase()}`);
  });

  test("those of the notifier use metrics that exist", () => {
    const named = found(/\b(cotal_notifier_\w+)/g, rules);
    expect(named).not.toEqual([]);
    expect(named.filter((name) => !textOf("docs", "reference/metrics.md").includes(`\`${name}\``))).toEqual([]);
  });

  test("A.02 each has a firing and a non-firing case in rules.test.yml", () => {
    const cases = textOf("deploy", "rules.test.yml")
      .split(/^ {2}- name: /m)
      .slice(1);
    const lacking = found(/alert: (\w+)/g, rules).filter((alert) => {
      const own = cases.filter((text) => text.includes(`alertname: ${alert}\n`));
      const moments = own.flatMap((text) => text.split(/^ {6}- eval_time: /m).slice(1));
      const fired = moments.filter((text) => text.includes("exp_alerts:"));
      const alerts = Math.max(0, ...fired.map((text) => text.split("exp_labels:").length - 1));
      const series = own.flatMap((text) => text.match(/series: /g) ?? []);
      return fired.length === 0 || (moments.length === fired.length && series.length <= alerts);
    });
    expect(lacking).toEqual([]);
  });

  test("A.02 every daemon is scraped, with or without the overlay, and every alert job is a service", () => {
    const jobs = found(/job_name: ([a-z0-9-]+)/g, textOf("deploy", "prometheus.yml"));
    expect(jobs.toSorted()).toEqual(
      [...DAEMONS, "manager", "machines", "proxy", "triggers", "notifier", "prometheus"].toSorted(),
    );
    for (const job of DAEMONS)
      expect(textOf("deploy", "prometheus.yml")).toContain(`names: [${job}], type: A, port: 9464`);
    // The overlay's file adds only the broker.
    const [before = "", after = ""] = textOf("deploy", "prometheus-broker.yml").split(/ {2}- job_name: broker\n.*\n/);
    expect(before + after).toBe(textOf("deploy", "prometheus.yml"));
    expect(found(/job="([a-z0-9-]+)"/g, rules).filter((job) => !jobs.includes(job))).toEqual([]);
  });
});

test("each Grafana panel has a query, a position and a unique id", () => {
  type Panel = {
    readonly id: number;
    readonly targets: readonly { readonly expr: string }[];
    readonly gridPos: object;
  };
  const { panels } = JSON.parse(textOf("deploy", "grafana", "dashboard.json")) as { readonly panels: readonly Panel[] };
  expect(new Set(panels.map(({ id }) => id)).size).toBe(panels.length);
  expect(new Set(panels.map(({ gridPos }) => JSON.stringify(gridPos))).size).toBe(panels.length);
  expect(panels.filter(({ targets }) => targets.length === 0 || targets.some(({ expr }) => expr === ""))).toEqual([]);
});
