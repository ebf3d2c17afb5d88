/** What the proxy reads from the status volumes, what doctor makes of it, and the hints for each deployment. */
import { mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { recordBackup } from "../../../cli/deployment/backup/live/archives.ts";
import { capacityLines } from "../../../cli/spaces/doctor/capacity.ts";
import { buildFindings } from "../../../cli/spaces/doctor/mixed-builds.ts";
import { runningBuilds } from "../../../launcher/container/builds.ts";
import { forecasts } from "../../../launcher/container/forecast.ts";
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

test.for([
  ["", undefined, []],
  ["26", undefined, ["none has been taken"]],
  ["26", 25, []],
  ["26", 27, ["too old"]],
  ["a day", 1, ["too old"]],
] as const)("with a maximum age of %j hours, a backup of age %s", async ([hours, age, messages]) => {
  vi.stubEnv("COTAL_BACKUP_MAX_AGE_HOURS", hours);
  mkdirSync(join(root, "backup"));
  if (age !== undefined) recordBackup(new Date(Date.now() - age * 3_600_000).toISOString(), join(root, "backup"));
  const status = await readStatus([], root);
  expect(statusFindings({ state: root }, status)).toMatchObject(
    messages.map((text) => ({ level: "warning", message: expect.stringContaining(text) })),
  );
  const due = /^cotal_proxy_backup_due_seconds (.+)/m.exec(metricsText(status))?.[1];
  expect(Number(due) < Date.now() / 1000).toBe(messages.length > 0);
});

test("the days left are those of the limit that is reached first, since the broker's last start", () => {
  const now = 1_800_000_000;
  const series = (server: string, resource: string, used: number, perDay: number, { hours = 6, end = now } = {}) => ({
    metric: { server, resource },
    values: Array.from({ length: hours + 1 }, (_, n) => [
      end - (hours - n) * 3600,
      String(used - ((hours - n) * perDay) / 24),
    ]),
  });
  const lines = (...result: object[]) => capacityLines(forecasts({ data: { result } }, now)).join("\n");
  const steady = [series("a", "memory", 0.3, -0.01), series("a", "disk", 0.7, 0)];

  expect(lines(...steady)).toMatch(/^.*memory left: over a year.*\n.*disk left: over a year.*$/);
  expect(lines(...steady, series("a", "memory", 0.9, 1, { end: now - 3600 }))).toBe(lines(...steady));
  expect(lines(...steady, series("b", "memory", 0.5, 0.04), series("a", "store", 0.1, 0.2))).toMatch(
    /memory left: about 12 days on b.*\n.*disk left: about 4 days on a.*\n.*cotal limits set work/,
  );
  expect(lines(series("a", "disk", 1, 0))).toMatch(/memory left: not known.*\n.*less than a day/);
  expect(lines(series("a", "disk", 0.5, 0.1, { hours: 1 }))).toContain("not known until");
  const growing = { server: "a", resource: "memory", daysLeft: 0.5 };
  expect(capacityLines([{ ...growing, observedSeconds: 600 }]).join()).toContain("grows while it starts");
  expect(capacityLines([{ ...growing, observedSeconds: 7200 }]).join()).not.toContain("grows while it starts");
});

test("doctor compares the builds of the daemons that have both samples", () => {
  const series = (job: string, build?: string, samples = 2) => ({
    metric: { job, build },
    values: Array(samples).fill([0, "1"]),
  });
  const findings = (...result: object[]) => buildFindings(runningBuilds({ data: { result } }));

  expect(findings()).toBeUndefined();
  expect(findings(series("delivery", "aa"), series("manager", "aa"), series("manager", "bb", 1))).toEqual([]);
  expect(findings(series("delivery", "aa"), series("delivery", "bb"), series("manager"))).toMatchObject([
    { message: expect.stringContaining("aa (delivery); bb (delivery); unknown (manager)") },
  ]);
});

test("the numbers of instances that a script has set are metrics, until they expire", async () => {
  const planned = JSON.stringify([{ service: "delivery", space: "lab", count: 2 }]);
  const sample = 'cotal_proxy_planned_instances{service="delivery",space="lab"} 2\n';
  write("backup/instances.json", planned, 35 * 60);
  expect(metricsText(await readStatus([], root))).toContain(sample);
  write("backup/instances.json", planned, 50 * 60);
  expect(metricsText(await readStatus([], root))).not.toContain(sample);
});

test.for([
  [30, []],
  [3, ["warning"]],
  [-1, ["error"]],
] as const)("the A2A port's certificate, with %s days left", ([days, levels]) => {
  const status = { services: [], brokers: [], a2aCertificateEnd: Math.floor(Date.now() / 1000) + days * 86_400 };
  expect(statusFindings({ state: root }, status).map(({ level }) => level)).toEqual(levels);
  expect(metricsText(status)).toContain(`cotal_proxy_a2a_certificate_end_seconds ${status.a2aCertificateEnd}\n`);
});
