/** What the proxy reads from the status volumes, what doctor makes of it, and the hints for each deployment. */
import { mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { statusFindings } from "../../../cli/spaces/doctor/compose-services.ts";
import { metricsText, readStatus } from "../../../launcher/container/status.ts";
import { containerAdvice, setupCommand } from "../../../shared/core/keys/deployment.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "cotal-status-"));
  mkdirSync(join(root, "brokers"));
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(root, { recursive: true });
});

function write(name: string, text: string, ageSeconds = -600): void {
  const [path, time] = [join(root, name), Date.now() / 1000 - ageSeconds];
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  utimesSync(path, time, time);
}

test.for([
  ["ok", undefined, []],
  ["ok", 20, ["renewer is not running"]],
  ["failing", undefined, ["renewer cannot renew credentials"]],
] as const)("a renewer's status %s of age %s", async ([text, age, messages]) => {
  write("renewer/status", text, age);
  const status = await readStatus(["renewer"], root);
  expect(statusFindings({ state: root }, status).map(({ message }) => message)).toEqual(messages);
  expect(metricsText(status)).toContain(`cotal_proxy_service_state{service="renewer"} ${1 - messages.length}\n`);
});

test("a broker's disk is the fuller of its file system and its store, and a stopped broker has none", async () => {
  const report = (name: string, diskUsed: number, storage: number, memoryLimit: string): string => {
    const jetstream = { config: { max_storage: 100 }, stats: { storage } };
    const varz = { server_name: name, mem: 80, jetstream };
    return JSON.stringify({ diskUsed, diskFree: 100 - diskUsed, memoryLimit, varz });
  };
  write("brokers/a.json", report("a", 96, 10, "max"));
  write("brokers/b.json", report("b", 10, 80, "100"));
  write("brokers/c.json", report("c", 79, 79, "101"));
  write("brokers/stopped.json", report("stopped", 99, 99, "80"), 90);
  expect(statusFindings({ state: root }, await readStatus([], root))).toMatchObject([
    { level: "error", message: "server a is using 96% of its disk" },
    { level: "warning", message: "server b is using 80% of its disk" },
    { level: "warning", message: "server b is using 80% of its memory" },
  ]);
});

test("a broker's certificate is reported from two weeks before its end, and a broker without TLS has none", async () => {
  const inDays = (days: number): string => new Date(Date.now() + days * 86_400_000).toISOString();
  const ends = { expired: inDays(-1), late: inDays(15), plain: "0001-01-01T00:00:00Z", soon: inDays(13) };
  for (const [name, end] of Object.entries(ends)) {
    const varz = { server_name: name, mem: 1, jetstream: {}, tls_cert_not_after: end };
    write(`brokers/${name}.json`, JSON.stringify({ diskUsed: 1, diskFree: 9, memoryLimit: "max", varz }));
  }
  const status = await readStatus([], root);
  expect(statusFindings({ state: root }, status)).toMatchObject([
    { level: "error", message: `the certificate of server expired is valid until ${ends.expired}` },
    { level: "warning", message: expect.stringContaining("server soon") },
  ]);
  expect(metricsText(status).match(/(?<=certificate_end_seconds\{server=")\w+/g)).toEqual(["expired", "late", "soon"]);
});

test("hints fit the deployment", () => {
  const hints = () => [setupCommand(root), containerAdvice("delivery", root)];
  expect(hints()).toEqual(["cotal up or cotal space add", undefined]);
  write("run/compose.json", "{}");
  for (const hint of hints()) expect(hint).toContain("docker compose");
  vi.stubEnv("COTAL_DEPLOYMENT", "kubernetes");
  for (const hint of hints()) expect(hint).toContain("kubectl");
});
