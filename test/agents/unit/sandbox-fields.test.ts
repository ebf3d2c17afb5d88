/** A persona's `sandbox` and `mcpServers`, and the refusals to start without them. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { parseDefinedPersona, parseStoredPersona } from "../../../shared/agents/files/defined-persona.ts";
import { checkPersona } from "../../../shared/agents/programs/launch-check.ts";
import { assertKeepsSandbox } from "../../../services/manager/sandbox/spawn-check.ts";
import { resolveServers } from "../../../shared/agents/programs/find.ts";
import { asksForSandbox } from "../../../services/manager/sandbox/in-text.ts";
import { formatPersona, parsePersona } from "../../../shared/agents/files/persona-file.ts";
import { allowsHost, sandboxOf, strictest } from "../../../shared/agents/sandbox/settings.ts";
import { writeFiles } from "../../support/changes/repository.ts";

const text = (fields: string): string => `---\nagent: scripted\n${fields}\n---\nsandbox: true\n`;
const read = (fields: string) => parsePersona(text(fields), "p.md");
const SERVER =
  'mcpServers:\n  docs:\n    command: sh\n    args: [-c, serve]\n    env: {A: "x ${KEY}", B: "${UNSET:-b}", C: 1}';

test.each([
  ["", undefined],
  ["sandbox: false", undefined],
  ["sandbox: true", {}],
  ["sandbox: Yes", {}],
  ["sandbox: {hosts: []}", { hosts: [] }],
  [
    'sandbox:\n  hosts:\n    - API.example.com\n    - "*.example.org:443"',
    { hosts: ["api.example.com", "*.example.org:443"] },
  ],
  ["sandbox:\n  hosts: example.com, localhost:8080", { hosts: ["example.com", "localhost:8080"] }],
])("%j is read as %j, and survives being written again", (field, limits) => {
  const { persona, warnings } = read(field);
  expect([sandboxOf(persona), warnings]).toEqual([limits, []]);
  expect(parsePersona(formatPersona(persona), "p.md").persona).toEqual(persona);
  expect([text(field), formatPersona(persona)].map(asksForSandbox)).toEqual([0, 1].map(() => limits !== undefined));
});

test.each([
  ["sandbox: strict", "expected true, false, or a list of hosts"],
  ["sandbox: [example.com]", "expected true, false, or a list of hosts"],
  ["sandbox: {host: example.com}", "p.md:3: sandbox"],
  ["sandbox:\n  hosts:", "p.md:3: sandbox"],
  ["sandbox: {hosts: ['https://example.com']}", "expected a host such as"],
  ["sandbox: {hosts: ['*']}", "expected a host such as"],
  ["sandbox: {hosts: [localhost]}", "add a port"],
  ["mcpServers: {cotal_x: {command: sh}}", "does not start with cotal"],
  ['mcpServers: {a: {command: sh, args: ["--key=${KEY}"]}}', "variables are replaced only in env"],
  ["mcpServers: {a: {command: sh, env: [KEY]}}", "mcpServers.a.env: expected lines such as"],
])("%j is refused", (field, problem) => {
  expect(() => read(field)).toThrow(problem);
});

test("a host matches by name, subdomain and port, and two lists allow only what both do", () => {
  const hosts = ["a.test", "*.b.test", "c.test:443"];
  const allowed = ["a.test:22", "x.y.b.test:443", "c.test:443"];
  const others = ["xa.test:443", "x.a.test:443", "a.test.evil:443", "b.test:443", "xb.test:443", "c.test:80"];
  expect([...allowed, ...others].filter((host) => allowsHost(hosts, host))).toEqual(allowed);
  expect(strictest({ hosts }, {}, undefined, { hosts: ["x.b.test", "c.test"] })).toEqual({
    hosts: ["c.test:443", "x.b.test"],
  });
  expect([strictest(undefined, {}), strictest(undefined)]).toEqual([{}, undefined]);
});

test("a spawn's definition may keep or narrow a sandbox, but not widen it", () => {
  const replaces = (before: string, after: string) => () =>
    assertKeepsSandbox("p", read(before).persona, read(after).persona);
  expect(replaces("", "")).not.toThrow();
  expect(replaces("sandbox: {hosts: [a.test, b.test]}", "sandbox: {hosts: a.test}")).not.toThrow();
  expect(replaces("sandbox: true", "sandbox: false")).toThrow("cannot remove or widen");
  expect(replaces("sandbox: {hosts: a.test}", "sandbox: true")).toThrow("cannot remove or widen");
  expect(replaces("sandbox: {hosts: a.test}", "sandbox: {hosts: b.test}")).toThrow("cannot remove or widen");
});

test("where the sandbox is unavailable, the persona cannot start, and the finding says what to do", () => {
  const bin = mkdtempSync(join(tmpdir(), "cotal-bwrap-"));
  onTestFinished(() => rmSync(bin, { recursive: true }));
  const check = (host: object, field = "sandbox: true") =>
    checkPersona(read(field).persona, () => bin, { env: { PATH: bin }, platform: "linux", ...host });
  const refusal = (message: string, next: string) => ({
    findings: [
      {
        level: "error",
        about: "launch",
        message: expect.stringContaining(message),
        next: expect.stringContaining(next),
      },
    ],
  });
  expect(check({}, "")).toEqual({ agent: "scripted", findings: [] });
  expect(check({})).toEqual(refusal("bwrap was not found", "apt install bubblewrap"));
  expect(check({ platform: "darwin" })).toEqual(refusal("it needs Linux", "virtual machine"));
  expect(check({ hasOwnHome: true })).toEqual(refusal("COTAL_MANAGER_HOMES", "another manager"));
  writeFiles(bin, { bwrap: "#!/bin/sh\necho 'bwrap: No permissions to create a new namespace' >&2; exit 1\n" });
  expect(check({})).toEqual(refusal("No permissions to create a new namespace", "user namespaces"));
});

test("a mount that disappears while bubblewrap starts does not make the sandbox unavailable", () => {
  const bin = mkdtempSync(join(tmpdir(), "cotal-bwrap-"));
  onTestFinished(() => rmSync(bin, { recursive: true }));
  const findings = () =>
    checkPersona(read("sandbox: true").persona, () => bin, { env: { PATH: bin }, platform: "linux" }).findings;
  const fail = `echo 'bwrap: Unable to apply mount flags: remount "/newroot/data": Invalid argument' >&2; exit 1`;

  writeFiles(bin, { bwrap: `#!/bin/sh\n${fail}\n` });
  expect(findings()).toMatchObject([
    { message: expect.stringContaining("/data"), next: expect.stringContaining("mount") },
  ]);

  writeFiles(bin, { bwrap: `#!/bin/sh\ntest -e "$0.failed" && exit 0\n: >"$0.failed"\n${fail}\n` });
  expect(findings()).toEqual([]);
});

test("an MCP server gets the manager's variables, and a missing variable or program prevents the start", () => {
  const { persona, warnings } = read(SERVER);
  expect(warnings).toEqual([]);
  expect(parsePersona(formatPersona(persona), "p.md").persona).toEqual(persona);
  expect(resolveServers(persona, { KEY: "secret" })).toEqual({
    docs: { command: "sh", args: ["-c", "serve"], env: { A: "x secret", B: "b", C: "1" } },
  });
  const problem = (env: NodeJS.ProcessEnv) => checkPersona(persona, () => "/", { env }).findings[0]?.message;
  expect(problem({ PATH: "/bin" })).toBe("KEY is not set in the manager's environment");
  expect(problem({ KEY: "secret" })).toBe("the program sh of the MCP server docs was not found");
  expect(problem({ PATH: "/bin", KEY: "secret" })).toBeUndefined();
});

test("a subagent's list of MCP servers is read, and those that cannot be used get a warning that has no secret", () => {
  const { persona, warnings } = read(
    "mcpServers:\n  - github\n  - web: {type: sse, url: 'https://x.test/?key=SECRET'}\n  - docs: {type: stdio, command: docs}\n  - it: {type: http, url: 'https://x.test/mcp'}",
  );
  expect(persona.mcpServers).toEqual({ docs: { command: "docs" }, it: { url: "https://x.test/mcp" } });
  expect(warnings).toEqual(
    ["github", "web"].map((name) => expect.stringContaining(`mcpServers: ${name} has no effect`)),
  );
  expect(warnings.join()).not.toContain("SECRET");
});

test("only a file may have MCP servers, and a definition that an earlier release stored loads without them", () => {
  expect(() => parseDefinedPersona(text(SERVER), "p.md")).toThrow(
    "only a persona file on the manager's host may set mcpServers",
  );
  const { persona, warnings } = parseStoredPersona(text(SERVER), "p.md");
  expect([persona.mcpServers, warnings]).toEqual([undefined, [expect.stringContaining("only in a file")]]);
});
