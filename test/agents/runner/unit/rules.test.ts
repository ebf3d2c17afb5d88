import { appendFileSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { explainError, isOwnTool, newSuppliedText } from "../../../../services/manager/runner/drivers/vendors.ts";
import { AgentFile, socketPath } from "../../../../services/manager/runner/files.ts";
import {
  MAX_FILE_BYTES,
  openTranscript,
  outputRecorder,
  readTranscript,
} from "../../../../services/manager/runner/transcript.ts";
import { senderFilter } from "../../../../shared/messaging/contract/accept-from.ts";
import {
  UNCOUNTED_TURNS,
  countTurn,
  isCounted,
  reachedLimit,
} from "../../../../services/manager/runner/turns/limits.ts";

const [own, other] = [`u_${"a".repeat(26)}`, `u_${"b".repeat(26)}`];

function scratch(): string {
  const dir = mkdtempSync(join(tmpdir(), "cotal-transcript-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  return dir;
}

test.each([
  [undefined, [true, true, false, false]],
  [[], [false, false, false, false]],
  [["cli"], [true, false, false, false]],
  [
    ["code-review", `${other}.cli`],
    [false, true, true, false],
  ],
  [[other], [false, false, true, true]],
  [["*"], [true, true, true, true]],
])("acceptFrom %j selects its senders", (acceptFrom, expected) => {
  expect(
    [`${own}.cli`, `${own}.code_review`, `${other}.cli`, `${other}.bot`].map(senderFilter(own, acceptFrom)),
  ).toEqual(expected);
});

test("the default limit counts plain messages, and the later turns for one request or run", () => {
  const counted = (persona, purpose) => Array.from({ length: 30 }, () => isCounted(persona, purpose)).filter(Boolean);
  expect(counted({}, undefined)).toHaveLength(30);
  expect(counted({}, "a run")).toHaveLength(30 - UNCOUNTED_TURNS);
  expect(counted({ maxTurnsPerHour: 300 }, "another run")).toHaveLength(30);
});

test("the turn limit ends when the oldest turn is an hour old", () => {
  const counters = { turns: [], tokens: [] };
  for (const now of [0, 600_000]) countTurn(counters, 0, now);
  expect(reachedLimit({ maxTurnsPerHour: 2 }, counters, 700_000)).toMatchObject({ until: 3_600_000 });
  expect(reachedLimit({ maxTurnsPerHour: 2 }, counters, 3_600_000)).toBeUndefined();
});

test.each([
  [{ code: 429, message: "Try again later." }, "rate_limit"],
  [{ code: 400, message: "API key not valid." }, "auth"],
  [{ code: -32603, message: "Internal error", data: { details: "503 upstream" } }, "overloaded"],
  [{ code: -32603, message: "Internal error", data: { details: "Connection error." } }, "server"],
  [{ code: 400, message: "The prompt is 500 tokens too long" }, undefined],
  [{ code: -32603, message: "Internal error" }, undefined],
])("the error %j is the outage %s", (error, outage) => {
  expect(explainError(error).outage).toBe(outage);
});

test.each([
  [{ _meta: { "gemini-cli": { mcp: { server_name: "cotal", tool_name: "cotal_dm" } } } }, true],
  [{ _meta: { "gemini-cli": { mcp: { server_name: "other", tool_name: "cotal_dm" } } } }, false],
  [{ _meta: { toolName: "mcp__cotal__x__cotal_dm" } }, false],
  [{ title: "mcp__cotal__cotal_dm", rawInput: { toolName: "mcp__cotal__cotal_dm" } }, false],
])("whether %j is our tool is %s", (call, expected) => {
  expect(isOwnTool(call, ["cotal_dm"])).toBe(expected);
});

test("the transcript stays bounded and continues after a torn write", () => {
  const dir = scratch();
  const first = openTranscript(dir, []);
  for (let count = 0; count < 500; count += 1) first.add("text", "ab ".repeat(2500));
  first.flush();
  appendFileSync(join(dir, AgentFile.Transcript), '\n{"seq":501,');
  const second = openTranscript(dir, []);
  second.add("text", "after");
  second.flush();
  expect(readTranscript(dir, { after: 499, limit: 10 })).toMatchObject([{ seq: 500 }, { seq: 501, text: "after" }]);
  expect(readdirSync(dir).reduce((sum, name) => sum + statSync(join(dir, name)).size, 0)).toBeLessThan(
    2.1 * MAX_FILE_BYTES,
  );
});

test("output loses control characters, and a secret that is split across chunks", () => {
  const dir = scratch();
  const transcript = openTranscript(dir, ["very-private"]);
  ["\x1b[31mkey very-", "private\x07\r\n"].forEach(outputRecorder(transcript));
  transcript.flush();
  expect(readTranscript(dir, { limit: 10 })).toMatchObject([{ text: "key [redacted]" }]);
});

test("a socket's path fits the system's limit in a deep directory", () => {
  expect(socketPath("/deep".repeat(50), "control").length).toBeLessThan(104);
});

test.each([
  "Client error '404 Not Found' for url 'https://tickets.example/quota/7'",
  "HTTP Error 401: Unauthorized",
  "Request failed with status code 403",
])("%s is a provider's outage only from a vendor's program", (message) => {
  expect(explainError({ message }, "qwen").outage).toBeDefined();
  expect(explainError({ message }, "acp").outage).toBeUndefined();
});

test.each([
  ["Connection error.", "server"],
  ["fetch failed: ECONNREFUSED", "server"],
  ["Request failed with status code 502", "server"],
  ["503 Service Unavailable", "overloaded"],
])("%s may be a provider's outage from any ACP program", (message, outage) => {
  expect(explainError({ message }, "acp")).toMatchObject({ outage, isUncertain: true });
});

test.each([
  ["HTTP Error 429: Too Many Requests", "rate_limit"],
  ["Request failed with status code 429", "rate_limit"],
  ["Ticket 429 does not exist", undefined],
])("from any ACP program, %s is the outage %s", (message, outage) => {
  expect(explainError({ message }, "acp").outage).toBe(outage);
});

test.each([
  ["mailbox quota must be positive", "", "none"],
  ["EDQUOT: disk quota exceeded", "", "none"],
  ['400 Invalid value: "my API key is lost"', String.raw`Ann asks: "Help!\nMy API key is lost."`, "none"],
  ["Internal error: 429 too many requests for me", "429 Too Many Requests for me", "none"],
  ["Invalid API key", "Where is my API key?", "uncertain"],
  ["API Error: 401 Invalid API key", "Where is my API key?", "certain"],
  ["Quota exceeded for metric: requests", "Raise my mailbox quota", "certain"],
])("from a vendor's program, %s after the prompt %j is an outage: %s", (message, prompt, expected) => {
  const supplied = newSuppliedText();
  supplied.add(prompt);
  const { outage, isUncertain } = explainError({ message }, "claude", supplied);
  expect(outage === undefined ? "none" : isUncertain ? "uncertain" : "certain").toBe(expected);
});
