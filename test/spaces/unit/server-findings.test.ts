/** Doctor findings for simulated broker server faults. */
import { expect, test } from "vitest";
import { serverFindings } from "../../../cli/spaces/doctor/server-findings.ts";
import { MAX_LOGIN_SECONDS, REQUIRED_CONTROL_LINE, REQUIRED_PAYLOAD } from "../../../shared/profiles/size-limits.ts";

const GOOD = {
  name: "n1",
  version: "2.14.1",
  maxControlLine: REQUIRED_CONTROL_LINE,
  maxPayload: REQUIRED_PAYLOAD,
  loginSeconds: MAX_LOGIN_SECONDS,
  store: { used: 10, most: 100, syncSeconds: 1 },
};
const of = (changed: object) =>
  serverFindings({
    servers: [
      { ...GOOD, name: "n0" },
      { ...GOOD, ...changed },
    ],
  });

test("A.08 healthy servers produce no findings, even without a storage limit", () => {
  for (const changed of [{}, { store: undefined }, { store: { ...GOOD.store, most: 0 } }])
    expect(of(changed)).toEqual([]);
});

test.each([
  ["a version below the minimum", { version: "2.11.9" }, "broker version", "error", /n1.*2\.11\.9/, /upgrade/],
  [
    "a nearly full disk",
    { store: { ...GOOD.store, used: 80 } },
    "broker disk",
    "warning",
    /n1 is using 80%/,
    /max_file_store/,
  ],
  [
    "a disk that is full",
    { store: { ...GOOD.store, used: 95 } },
    "broker disk",
    "error",
    /n1 is using 95%/,
    /limits set/,
  ],
  [
    "delayed disk syncs",
    { store: { ...GOOD.store, syncSeconds: 120 } },
    "broker disk",
    "warning",
    /n1 acknowledged in the last 120 s/,
    /sync_interval: "always"/,
  ],
  [
    "a short control line",
    { maxControlLine: 4096 },
    "broker limits",
    "error",
    /n1: max_control_line is 4096/,
    /reload/,
  ],
  ["a small payload", { maxPayload: 1024 }, "broker limits", "error", /n1: max_payload is 1024/, /max_payload to/],
  [
    "a long login timeout",
    { loginSeconds: 6 },
    "broker limits",
    "error",
    /n1: the authentication timeout is 6 s/,
    /timeout: 2/,
  ],
] as const)("A.08 reports %s with its server and a remedy", (_, changed, check, level, message, next) => {
  expect(of(changed)).toEqual([
    { check, level, message: expect.stringMatching(message) as unknown, next: expect.stringMatching(next) as unknown },
  ]);
});

test("A.08 reports a missing server alongside the others", () => {
  const findings = serverFindings({ servers: [{ ...GOOD, maxPayload: 1 }], gap: "1 of 3 answered" });
  expect(findings.map(({ check }) => check)).toEqual(["broker servers", "broker limits"]);
  expect(findings[0]?.message).toContain("1 of 3 answered");
});

test("rejects a malformed response", () => {
  expect(() => serverFindings({ servers: [{ name: 1 }] })).toThrow("expected string");
});
