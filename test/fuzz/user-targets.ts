/** The parsers of files, arguments and settings. */
import { readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { durationOption, parseUserJson } from "../../cli/core/json-argument.ts";
import { divideFile } from "../../coding/manager/evidence/lines/javascript/parts.ts";
import { reportParser } from "../../coding/manager/evidence/lines/report-formats.ts";
import { testParser } from "../../coding/manager/evidence/by-name/formats/index.ts";
import { parseClaimRule, satisfiesRule } from "../../shared/identity/contract/claim-rules.ts";
import { parseAnswer } from "../../services/manager/runner/answers/answers.ts";
import { nextTick } from "../../shared/workflows/cron.ts";
import { parsePersona } from "../../shared/agents/files/persona-file.ts";
import { readTeamFile } from "../../shared/agents/files/team-file.ts";
import { Line, parseManifest, sealManifest } from "../../shared/backup/format.ts";
import { readLines } from "../../shared/backup/lines.ts";
import { decodeText } from "../../shared/core/text-file.ts";
import { parseDuration } from "../../shared/workflows/language/library/duration.ts";
import { check, compile } from "../../shared/application/language.ts";
import { parseScript } from "../../shared/workflows/language/simulation/script.ts";
import { channelPattern } from "../../shared/core/contract/channels.ts";
import { isObject, parseJson } from "../../shared/core/contract/json.ts";
import { parseJoinLink } from "../../shared/identity/contract/join-link.ts";
import { verifyBearer } from "../../shared/identity/keys/bearer.ts";
import { readCalloutRequest } from "../../services/auth/edge/callout-messages.ts";
import { formatCreds, parseCreds } from "../../shared/identity/keys/creds.ts";
import { base64url, signedJwt, verifiedClaims } from "../../shared/core/keys/nats-jwt.ts";
import { fixedKey } from "../support/identity/fixed-keys.ts";
import type { Targets } from "./target.ts";
import { readUserJwt } from "../../shared/identity/keys/user-jwt.ts";
import { parseChecklist } from "../../coding/cli/plan/checklist/parse.ts";
import { readTaskFile } from "../../coding/cli/plan/task-file/read.ts";

const example = (name: string): Buffer => readFileSync(join(import.meta.dirname, "../../examples/workflows", name));

const [USER, ACCOUNT] = [fixedKey("user", "fuzz"), fixedKey("account", "fuzz")];
const tags = [`uid:${"a".repeat(26)}`, `inbox:${"b".repeat(22)}`, "space:main", "profile:agent", "name:61", "may:run"];
const JWT = signedJwt(
  { sub: USER.publicKey, name: "local.a", iat: 1, exp: 2, nats: { type: "user", tags, sub: { allow: ["a"] } } },
  ACCOUNT,
);
const [JWT_HEADER = "", JWT_CLAIMS = ""] = JWT.split(".");

function sign(claims: Buffer): string {
  const text = `${JWT_HEADER}.${base64url(claims)}`;
  return `${text}.${base64url(ACCOUNT.sign(Buffer.from(text)))}`;
}

const ID_CLAIMS = { email: "a@example.com", email_verified: true, realm: { roles: ["dev"] } };
const RULES = ["email=*@example.com", "realm.roles=ops|dev"];

const PERSONA = `---
name: coder # a comment
agent: scripted
description: >
  Writes code.
subscribe: &a [general, "team.>"]
allowPublish: *a
custom: { a: 1 }
---
Help.
`;

const TEAM = `apiVersion: cotal/v1
kind: Mesh
agents:
  coder: &a
    agent: scripted
    instructions: |
      Help.
  reviewer:
    <<: *a
channels:
  general:
    subscribe: [coder]
    allowPublish:
      - reviewer
`;

const store = { maxAge: 0, maxPerSubject: -1, lastSeq: 1, messages: 1 };
const MANIFEST = sealManifest({
  v: 1,
  space: "main",
  auth: "static",
  replicas: 1,
  groups: 1,
  began: 1,
  ended: 2,
  brokerVersion: "2.14.0",
  stores: { chat: store, dm: store, task: store, dlv: store },
  files: [{ name: "chat.jsonl", sha256: "00", bytes: 1, lines: 1 }],
});

const CHECKLIST = "# Goal\n- [x] A\n- [ ] B (after: 1)\n  id: b\n  ```\n  c\n  ```\n<!-- d -->\n";
/** Nesting and unclosed inline markup take a Markdown parser quadratic time. */
const QUADRATIC_MARKDOWN = [">", "- ", "[", "*a", "a<!--", "`a`` ", "a\n"].map((part) => part.repeat(15_000));

export const USER_TARGETS: Targets = {
  "join-link": {
    seeds: ["cotals://a:b%40@example.com:4222/main?channel=general,team.%3E", "cotal://[::1]/main"],
    parse: ({ text }) => parseJoinLink(text),
  },
  channel: { seeds: ["#team.*.é-a.>"], parse: ({ text }) => channelPattern(text) },
  "creds-file": {
    seeds: [formatCreds(JWT, USER)],
    regressions: ["-".repeat(500_000)],
    parse: ({ text }) => parseCreds(text),
  },
  "jwt-claims": { seeds: [Buffer.from(JWT_CLAIMS, "base64url")], parse: ({ bytes }) => readUserJwt(sign(bytes)) },
  token: {
    seeds: [JWT],
    refusal: "returned",
    parse: ({ bytes, text }) => {
      verifyBearer(text, { issuer: "a", audience: "b", keys: [], nowSeconds: 1 });
      readCalloutRequest(bytes, undefined, { account: ACCOUNT.publicKey, curves: [], nowSeconds: 1 });
      return verifiedClaims(bytes, 65_536, /^A[A-Z2-7]{55}$/).ok;
    },
  },
  "claim-rule": { seeds: RULES, parse: ({ text }) => satisfiesRule(ID_CLAIMS, parseClaimRule(text)) },
  "id-claims": {
    seeds: [ID_CLAIMS],
    regressions: [JSON.stringify(ID_CLAIMS).replace('"dev"', `${"[".repeat(20_000)}${"]".repeat(20_000)}`)],
    refusal: "returned",
    parse: ({ bytes }) => {
      const claims = parseJson(bytes);
      return isObject(claims) && RULES.every((rule) => satisfiesRule(claims, parseClaimRule(rule)));
    },
  },
  "text-file": {
    seeds: ["\ufeffé\r\n", Buffer.from("\ufeffa😀\r\n", "utf16le"), Buffer.from("\ufeffab", "utf16le").swap16()],
    parse: ({ bytes }) => decodeText(bytes, "file"),
  },
  "json-argument": {
    seeds: ['{"a": [1.5e3, -2, "b\\"3"],\n"c": null}'],
    parse: ({ text }) => parseUserJson(text, "--args"),
  },
  duration: { seeds: ["500ms", "2m"], parse: ({ text }) => [parseDuration(text), durationOption("--wait")(text)] },
  cron: { seeds: ["*/5 9-17 1,L * MON-FRI"], parse: ({ text }) => nextTick({ cron: text, timeZone: "UTC" }, 1.7e12) },
  persona: {
    seeds: [PERSONA],
    regressions: [`---\nx: { ${"a: ".repeat(10_000)}1 }\n---\n`, `---\na: &a [b]\nb: *a\n${"c\n".repeat(30_000)}---\n`],
    parse: ({ text }) => parsePersona(text, "coder.md"),
  },
  checklist: {
    seeds: [CHECKLIST],
    regressions: QUADRATIC_MARKDOWN,
    parse: ({ text }) => parseChecklist(text, "tasks.md"),
  },
  "task-file": {
    seeds: [
      CHECKLIST,
      "---\na: b\n---\n## Phase 1\n- [ ] T001 [P] A\n- [-] T002 [P] B (depends on T001)\n### Task 3: C\n- [ ] Step 1\n## Order\nT001-T002 → Task 3\n",
    ],
    regressions: QUADRATIC_MARKDOWN,
    parse: ({ text }) => readTaskFile(text, "tasks.md"),
  },
  "changed-statements": {
    seeds: ["export const add = (a: number): number => {\n  if (a < 0) return f<A>(a);\n};\n"],
    refusal: "returned",
    parse: ({ text }) => divideFile("add.ts", text, [1, 2, 3]),
  },
  "changed-component": {
    seeds: ['<template><p v-if="a" id="b">{{ c }}</p><!-- d --></template>\n<script lang="ts">f(1);</script>\n'],
    regressions: [
      "<script>f(1);</script>\n".repeat(5000),
      `<template><!-- ${"a -- ".repeat(20_000)}--></template>`,
      `<template><p v-for="a${" ".repeat(100_000)}b" /></template>`,
    ],
    refusal: "returned",
    parse: ({ text }) => divideFile("Add.vue", text, [1, 2]),
  },
  "coverage-report": {
    seeds: ["SF:a.c\nDA:1,0\n", '<report><sourcefile name="A.java"><line nr="1" ci="0"/></sourcefile></report>'],
    refusal: Error,
    parse: ({ text }) => {
      const parser = reportParser(() => undefined);
      for (const line of text.split("\n")) parser.write(line);
      parser.end();
      return true;
    },
  },
  "test-report": {
    seeds: [
      "TAP version 14\n    not ok 1 - a # TODO\n      ---\n      ...\n    1..1\nok 1 - b\n1..1\n",
      '<testsuite name="s" failures="1"><testcase classname="c" name="a"><failure/></testcase></testsuite>',
      '{"Action":"run","Package":"p","Test":"A/b"}\n{"Action":"fail","Package":"p"}\n',
    ],
    refusal: Error,
    parse: ({ text }) => {
      const parser = testParser({ onTest: () => undefined, onGap: () => undefined, onOutput: () => undefined });
      for (const line of text.split("\n")) parser.write(line);
      parser.end();
      return true;
    },
  },
  team: { seeds: [TEAM], parse: ({ file }) => readTeamFile(file) },
  workflow: {
    seeds: ["audit.js", "release.js", "review.js"].map(example),
    refusal: "returned",
    parse: ({ text }) => check(text).length === 0 && compile(text),
  },
  "simulation-script": {
    seeds: [example("release.answers.json")],
    parse: ({ bytes }) => parseScript(parseJson(bytes)),
  },
  "agent-answer": {
    seeds: [{ ok: true, notes: ["a"] }],
    parse: ({ text }) => parseAnswer(text, { schema: { ok: "boolean" } }),
  },
  "backup-manifest": { seeds: [MANIFEST], parse: ({ text }) => parseManifest(text) },
  "backup-lines": {
    seeds: [{ seq: 1, at: 1, subject: "a", headers: [["a", ["b"]]], data: "YQ==" }],
    parse: async ({ file }) => {
      const lines: Line[] = [];
      for await (const line of readLines(dirname(file), basename(file), Line)) lines.push(line);
      return lines.length;
    },
  },
};
