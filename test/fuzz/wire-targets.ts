/** The parsers of data that arrives from the network. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { parseExchange } from "../../services/auth/edge/exchange-request.ts";
import { parseHeaders, provenanceOf, withoutProvenance } from "../../shared/core/broker/storage/stored-headers.ts";
import { redactText } from "../../shared/daemon/process/redact.ts";
import { builtinContract } from "../../shared/profiles/builtin-contracts.ts";
import { parseAck } from "../../shared/core/contract/broker-subjects.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { parseDashForm, parseDotForm } from "../../shared/core/contract/principals.ts";
import { parseSubject, parseTake } from "../../shared/core/contract/subjects.ts";
import { readDelivery } from "../../shared/messaging/contract/message.ts";
import { readPresence } from "../../shared/messaging/contract/presence.ts";
import { schemaClosure } from "../../shared/endpoints/contract/schema/closure.ts";
import { DEFAULT_CEILING } from "../../shared/endpoints/contract/schema/declare.ts";
import { describeFor, readDescriptor } from "../../shared/endpoints/contract/schema/descriptor.ts";
import { compilePattern } from "../../shared/endpoints/contract/schema/patterns.ts";
import { schemaChanges } from "../../services/provisioner/endpoints/schema-growth.ts";
import { createValidators } from "../../shared/endpoints/contract/schema/validators.ts";
import { parseCapability } from "../../shared/endpoints/contract/wire/capabilities.ts";
import { parseReplySubject, parseRequestSubject } from "../../shared/endpoints/contract/wire/grammar.ts";
import { parseDataSubject } from "../../shared/endpoints/contract/wire/data-subjects.ts";
import { readEvent, readReply, readRequest } from "../../shared/endpoints/contract/wire/read-envelope.ts";
import { parseStrictJson } from "../../shared/actions/contract/strict-json.ts";
import { parseDecisionSubject } from "../../shared/actions/contract/subjects.ts";
import { parseRecordKey } from "../../shared/endpoints/rows/record-kinds.ts";
import { type Codec, decode, encode } from "../../shared/serving/contract/codec.ts";
import * as records from "../../shared/serving/rows/records.ts";
import { Refusal } from "../../shared/serving/contract/refusals.ts";
import { parseChain } from "../../shared/delegation/contract/handles.ts";
import messages from "../vectors/messages.json" with { type: "json" };
import pydantic from "../vectors/pydantic.json" with { type: "json" };
import subjects from "../vectors/subjects.json" with { type: "json" };
import sv1 from "../vectors/sv1.json" with { type: "json" };
import type { Target, Targets } from "./target.ts";

const UID = "a".repeat(26);
const CALLER = `local.a.${UID}`;
const TOPIC = `goal.${CALLER}.g1.progress`;
const EVENT_SUBJECT = `cotal.main.epe.com_acme.${UID}.1.${TOPIC}`;
const from = { id: "local.a", name: "a" };
const REQUEST = {
  v: 1,
  id: "r1",
  op: { endpoint: "com.acme", command: "run" },
  class: "ephemeral",
  replyExpected: true,
  from,
  deadlineMs: 5000,
  args: { list: [1, "a\n"] },
  bind: { instanceId: UID, epoch: 1 },
  correlation: { traceparent: `00-${"1".repeat(32)}-${"2".repeat(16)}-01` },
};

const HANDLE = {
  v: 1,
  id: "h1",
  space: "main",
  issuer: { keyId: "k1" },
  holder: { id: from.id, lifecycleUid: UID },
  grants: [{ endpoint: "com.acme", commands: [{ name: "run" }], reads: ["event"] }],
  iat: 1,
  exp: 2,
  sturdy: true,
  sig: "A".repeat(86),
};

const NAME_PARSERS = [
  parseSubject,
  parseTake,
  parseRequestSubject,
  parseReplySubject,
  parseDataSubject,
  parseDecisionSubject,
  parseAck,
  parseRecordKey,
  parseDotForm,
  parseDashForm,
  parseCapability,
];

const validators = createValidators();
const JSON_VALUES = await fc.sample(fc.jsonValue(), { seed: 1, numRuns: 5 });
const OLD_SCHEMA = schemaClosure(pydantic.cases[0]?.schema);

const neverThrows = (seeds: Target["seeds"], parse: Target["parse"]): Target => ({ seeds, parse, refusal: "returned" });

/** Each value has only one encoding, so whatever decodes must encode to the same bytes. */
function sv1Target(name: string): Target {
  const codec = Reflect.get(records, name) as Codec<unknown>;
  return {
    seeds: sv1.filter(({ record }) => record === name).map(({ hex }) => Buffer.from(hex, "hex")),
    refusal: Refusal,
    parse: ({ bytes }) => encode(codec, decode(codec, bytes)).equals(bytes) || assert.fail("the encoding differs"),
  };
}

export const WIRE_TARGETS: Targets = {
  subject: neverThrows(
    [
      ...subjects.vectors
        .filter(({ parse }) => parse !== null)
        .slice(0, 6)
        .map(({ subject }) => subject),
      `cotal.main.ep.one.com_acme.run.owner.local.${CALLER}.${UID}`,
      `cotal.main.ep.reply.com_acme.${UID}.1.${CALLER}.${UID}`,
      EVENT_SUBJECT,
      "$JS.ACK.CHAT_main.reader.1.2.3.1700000000000000000.0",
      `svc.com_acme.${UID}.spec`,
      "com.acme:write@all",
      "local-a",
    ],
    ({ text }) => NAME_PARSERS.map((parse) => parse(text)).some(Boolean),
  ),
  message: neverThrows(
    messages.samples.map(({ message }) => message),
    ({ bytes }) => messages.samples.some(({ subject }) => readDelivery(subject, bytes).ok),
  ),
  presence: neverThrows(
    [{ card: { ...from, kind: "agent", meta: { a: "b" } }, status: "idle", activity: "a", ts: 1 }],
    ({ bytes }) => readPresence(from.id, parseJson(bytes), 1).ok,
  ),
  request: neverThrows([REQUEST], ({ bytes }) => readRequest(bytes).ok),
  reply: neverThrows(
    [
      { v: 1, id: "r1", ok: true, data: [1] },
      { v: 1, id: "r1", ok: false, error: { code: "conflict", message: "m", details: [{ kind: "com.acme.a" }] } },
    ],
    ({ bytes }) => readReply(bytes).ok,
  ),
  event: neverThrows([{ v: 1, topic: TOPIC, ts: 1, data: {} }], ({ bytes }) => readEvent(EVENT_SUBJECT, bytes).ok),
  handle: { seeds: [[HANDLE]], parse: ({ text }) => parseChain(text) },
  submission: { seeds: [REQUEST], parse: ({ bytes }) => parseStrictJson(bytes, DEFAULT_CEILING) },
  headers: neverThrows(["NATS/1.0\r\nNats-Msg-Id: a\r\nNats-Stream: S\r\nNats-Sequence: 1\r\n\r\n"], ({ bytes }) => {
    const headers = parseHeaders(bytes);
    return headers && withoutProvenance(headers) && provenanceOf(headers);
  }),
  exchange: neverThrows([{ space: "main", idToken: "a.b.c", actor: "a" }], ({ bytes }) =>
    parseExchange(parseJson(bytes), "main"),
  ),
  "log-text": neverThrows(['nats://a:b@c token=d {"secret": "e"} Bearer eyJa.b.c'], ({ text }) => redactText(text)),
  descriptor: {
    seeds: [
      describeFor(
        { endpoint: "auth", registrationRevision: 1, contract: builtinContract("auth") },
        { admits: (name) => name === "actor-list" },
      ),
    ],
    parse: ({ bytes }) => readDescriptor(parseJson(bytes)),
  },
  schema: {
    seeds: pydantic.cases.map(({ schema }) => schema),
    parse: ({ bytes }) => {
      const closure = schemaClosure(parseJson(bytes));
      schemaChanges(OLD_SCHEMA, closure, "input");
      return JSON_VALUES.map((value) => validators.of(closure).check(value));
    },
  },
  pattern: {
    seeds: ["^(?=.*\\d)(?!a|b)[\\w\\-.]{1,8}$", "(?<n>a|\\u{1f600})+\\b[^\\s]\\p{Letter}?", "^(?:[a-c]\\.){2}\\S*$"],
    parse: ({ text }) => {
      const [pattern, native] = [compilePattern(text), nativePattern(text)];
      for (const sample of ["", "a", "c1", "a-é", "a.b.", "\n"]) {
        assert.equal(pattern.test(sample), (native ?? pattern).test(sample), `differs from RegExp for "${sample}"`);
      }
      return pattern;
    },
  },
  ...Object.fromEntries(sv1.map(({ record }) => [`sv1-${record}`, sv1Target(record)])),
};

/** Skips long patterns, on which JavaScript's engine may backtrack for too long. */
function nativePattern(source: string): RegExp | undefined {
  try {
    return source.length > 80 ? undefined : new RegExp(source, "u");
  } catch {
    return undefined;
  }
}
