/** Instance status reports: subject, filter and schema (§13.2). */
import { describe, expect, test } from "vitest";
import { parseDataSubject, publisherGrants } from "../../../shared/endpoints/contract/wire/data-subjects.ts";
import { protocolFindings } from "../../../shared/spaces/protocol-findings.ts";
import {
  MAX_STATUS_BYTES,
  parseStatusSubject,
  readStatusReport,
  statusReportFilter,
  statusSubject,
} from "../../../shared/endpoints/contract/wire/status-rail.ts";
import type { ListedEndpoint } from "../../../shared/endpoints/contract/registry.ts";

const UID = "i".repeat(26);
const source = { endpoint: "com.example.echo", instanceId: UID, epoch: 4 };
const SUBJECT = `cotal.main.epr.com_example_echo.${UID}.4.svc.status`;
const bytes = (value: unknown) => new TextEncoder().encode(typeof value === "string" ? value : JSON.stringify(value));

describe("the subject", () => {
  test("PD.09 PA.09 is on the instance's epoch-pinned record rail, is within its serve grant and round-trips", () => {
    expect(statusSubject("main", source)).toBe(SUBJECT);
    expect(parseStatusSubject("main", SUBJECT)).toEqual(source);
    expect(parseDataSubject(SUBJECT)).toMatchObject({ category: "epr", kind: "svc", qualifier: "status" });
    const { record } = publisherGrants("main", source);
    expect(record).toBe(`cotal.main.epr.com_example_echo.${UID}.4.>`);
    expect(SUBJECT.startsWith(record.slice(0, -1))).toBe(true);
    expect(statusReportFilter("main")).toBe("cotal.main.epr.*.*.*.svc.status");
  });

  test.each([
    ["another space", SUBJECT.replace("main", "other")],
    ["another kind", SUBJECT.replace(".svc.", ".goal.")],
    ["another qualifier", SUBJECT.replace(/status$/, "spec")],
    ["an extra token", `${SUBJECT}.x`],
    ["a missing token", SUBJECT.replace(/\.status$/, "")],
    ["an event subject", SUBJECT.replace(".epr.", ".epe.")],
    ["a non-numeric epoch", SUBJECT.replace(".4.", ".x.")],
    ["a non-canonical epoch", SUBJECT.replace(".4.", ".04.")],
    ["an invalid instance", SUBJECT.replace(UID, "short")],
    ["an invalid endpoint", SUBJECT.replace("com_example_echo", "Com_Example")],
  ])("PA.09 %s is not a status subject", (_, subject) => {
    expect(parseStatusSubject("main", subject)).toBeUndefined();
  });
});

describe("a report", () => {
  test("has a state and the observed spec, and allows extra fields", () => {
    const report = { state: "ready", observedSpecRevision: 3, load: 0.5 };
    expect(readStatusReport(bytes(report), [])).toEqual({ ok: true, report });
  });

  test.each<[string, unknown, string[]]>([
    ["invalid JSON", "{", []],
    ["a non-object value", "[]", []],
    ["a report without a state", { observedSpecRevision: 1 }, []],
    ["an empty state", { state: "", observedSpecRevision: 1 }, []],
    ["an overlong state", { state: "s".repeat(65), observedSpecRevision: 1 }, []],
    ["a report without a revision", { state: "ready" }, []],
    ["an invalid revision", { state: "ready", observedSpecRevision: 1.5 }, []],
    ["an oversized report", { state: "ready", observedSpecRevision: 1, x: "x".repeat(MAX_STATUS_BYTES) }, []],
    ["a stored copy", { state: "ready", observedSpecRevision: 1 }, ["NATS-SEQUENCE"]],
  ])("PA.09 rejects %s without echoing it", (_, body, headerNames) => {
    const read = readStatusReport(bytes(body), headerNames);
    expect(read).toMatchObject({ ok: false });
    expect(JSON.stringify(read)).not.toMatch(/sss|xxx/);
  });
});

describe("protocol version mismatches", () => {
  const entry = (v: number, state?: string): ListedEndpoint => ({
    endpoint: "com.example.echo",
    instanceId: UID,
    owner: "local",
    registrationRevision: 1,
    clusterDigests: [],
    protocol: { v },
    ...(state === undefined ? {} : { epoch: 1, state }),
  });

  test("W11.03 reports only running instances with another version, with a remedy", () => {
    expect(protocolFindings([entry(2, "ready"), entry(2), entry(3, "stopped"), entry(1, "stopped")])).toEqual([]);
    const found = protocolFindings([entry(2, "ready"), entry(3, "ready"), entry(1)]);
    expect(found.map(({ check, level }) => [check, level])).toEqual([
      ["protocol", "warning"],
      ["protocol", "warning"],
    ]);
    expect(found[0]?.message).toContain(`instance ${UID} of com.example.echo uses protocol version 3`);
    expect(found[0]?.next).toContain("upgrade the callers");
    expect(found[1]?.message).toContain("version 1");
    expect(found[1]?.next).toContain("upgrade the instance");
  });
});
