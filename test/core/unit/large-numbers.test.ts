/** Every reader of users' JSON refuses a large integer or keeps its digits. */
import { Readable } from "node:stream";
import { text as readText } from "node:stream/consumers";
import { AgentCard, SendMessageRequest } from "@a2a-js/sdk";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { parseAnswer } from "../../../services/manager/runner/answers/answers.ts";
import { answerInText } from "../../../services/manager/runner/answers/text-answer.ts";
import { connectTo } from "../../../services/manager/runner/drivers/a2a/interfaces.ts";
import { messagesOnly } from "../../../services/manager/runner/drivers/acp/output.ts";
import {
  inexactNumberOffset,
  parseJsonKeepingDigits,
  quoteLargeIntegers,
} from "../../../shared/core/contract/large-numbers.ts";
import { readReply, readRequest } from "../../../shared/endpoints/contract/wire/read-envelope.ts";
import { JsonText, parseJsonText } from "../../../shared/mcp/json-argument.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import { runs } from "../../support/random/seeded.ts";

const ID = "1234567890123456789";
const ORDER = `{"order":${ID}}`;
const QUOTED_ORDER = `{"order":"${ID}"}`;

describe("finding large integers", () => {
  test.each([ID, `-${ID}`, "9007199254740993", "1".padEnd(30, "0")])("%s keeps its digits", (digits) => {
    const json = `{"a\\\\":["\\"${ID}",${digits},1.5]}`;
    expect(inexactNumberOffset(json)).toBe(json.lastIndexOf(digits));
    expect(parseJsonKeepingDigits(Buffer.from(json))).toEqual({ "a\\": [`"${ID}`, digits, 1.5] });
  });

  test.each(["9007199254740991", "100000000000000000000", "6.02e23", `0.${ID}`, `${ID}.5`])(
    "%s stays a number",
    (number) => {
      expect(inexactNumberOffset(number)).toBeUndefined();
      expect(parseJsonKeepingDigits(number)).toBe(Number(number));
    },
  );

  test("what JavaScript has written is never changed", async () => {
    const value = fc.oneof(fc.jsonValue(), fc.bigInt({ min: 0n, max: 2n ** 80n }).map(Number));
    const isUnchanged = (json: string): boolean => quoteLargeIntegers(json) === json;
    await fc.assert(
      fc.property(
        value.map((each) => JSON.stringify(each)),
        isUnchanged,
      ),
      { numRuns: runs(1000) },
    );
  });

  test("invalid JSON stays invalid", () => {
    expect([`{${ID}:1}`, `0${ID}`].map(parseJsonKeepingDigits)).toEqual([undefined, undefined]);
  });
});

describe("a model", () => {
  const form = { schema: { order: "string" } };

  test("is told to write a large integer of its answer as a string", () => {
    expect(() => parseAnswer(ORDER, { schema: { order: "number" } })).toThrow("too large to send exactly");
    expect(answerInText(`Here: ${ORDER}`, form)).toMatchObject({
      note: expect.stringContaining("write it as a string"),
    });
    expect(answerInText(`Here: ${QUOTED_ORDER}`, form)).toEqual({ status: "answered", value: { order: ID } });
  });

  test("learns why a schema's number cannot hold it", () => {
    expect(() => parseAnswer(QUOTED_ORDER, { schema: { order: "number" } })).toThrow("beyond 2^53 - 1");
    expect(() => parseAnswer('{"order":"7"}', { schema: { order: "number" } })).toThrow(/not string$/);
  });

  test("cannot give one to a tool, as an object or as text", () => {
    expect(JsonText.safeParse(JSON.parse(ORDER)).error?.message).toContain("may have been rounded");
    expect(() => parseJsonText(JsonText.parse(ORDER), "input", "")).toThrow("too large to send exactly");
    expect(parseJsonText(JsonText.parse({ order: ID, count: 7 }), "input", "")).toEqual({ order: ID, count: 7 });
    expect(parseJsonText(JsonText.parse("6.02e23"), "input", "")).toBe(6.02e23);
  });

  test("has its tool call shown with all digits", async () => {
    const line = (input: string): string => `{"jsonrpc":"2.0","params":{"rawInput":${input}}}`;
    expect(await readText(Readable.from([line(ORDER)]).pipe(messagesOnly(() => undefined)))).toBe(
      `${line(QUOTED_ORDER)}\n`,
    );
  });
});

test("a received message keeps the digits in its parts, and is delivered whatever its other numbers are", () => {
  const file = `{"kind":"artifact","name":"a","mediaType":"a/b","digest":"sha256:${"0".repeat(64)}","size":${ID}}`;
  const parts = `[{"kind":"data","data":${ORDER}},${file},{"kind":"com.acme.x","id":${ID}}]`;
  const message = `{"id":"1","ts":${ID},"space":"main","from":{"id":"local.a","name":"a"},"channel":"c","parts":${parts}}`;
  expect(readDelivery("cotal.main.chat.local.a.c", Buffer.from(message))).toMatchObject({
    delivery: { message: { ts: Number(ID), parts: [{ data: { order: ID } }, { size: Number(ID) }, { id: ID }] } },
  });
});

test("an endpoint refuses a call that has one, and keeps the digits if nobody waits for a refusal", () => {
  const request = (args: string, replyExpected: boolean): Buffer =>
    Buffer.from(
      `{"v":1,"id":"r","op":{"endpoint":"com.acme","command":"run"},"class":"ephemeral","deadlineMs":1,` +
        `"from":{"id":"local.a","name":"a"},"replyExpected":${replyExpected},"args":${args}}`,
    );
  expect(readRequest(request(ORDER, true))).toMatchObject({
    id: "r",
    error: { code: "bad-request", next: "write it as a string" },
  });
  expect(readRequest(request("6.02e23", true))).toMatchObject({ request: { args: 6.02e23 } });
  expect(readRequest(request(ORDER, false))).toMatchObject({ request: { args: { order: ID } } });
  expect(readReply(Buffer.from(`{"v":1,"id":"r","ok":true,"data":${ORDER}}`))).toMatchObject({
    reply: { data: { order: ID } },
  });
});

test.each([
  ["send", "application/json", (reply: string) => reply],
  ["stream", "text/event-stream", (reply: string) => `: a "comment\r\n\r\ndata: ${reply}\r\n\r\n`],
])(
  "an A2A server's reply to %s keeps the digits of a data part, wherever its chunks end",
  async (call, type, bodyOf) => {
    const url = "http://127.0.0.1:1/";
    const card = AgentCard.fromJSON({
      supportedInterfaces: [{ url, protocolBinding: "JSONRPC", protocolVersion: "1.0" }],
    });
    const answer = `{"message":{"messageId":"é","role":"ROLE_AGENT","parts":[{"data":${ORDER}}]}}`;
    const bytes = Buffer.from(bodyOf(`{"jsonrpc":"2.0","id":1,"result":${answer}}`));
    const question = SendMessageRequest.fromJSON({ message: { messageId: "q", parts: [{ text: "Which order?" }] } });
    for (const chunks of [[bytes], Array.from(bytes, (byte) => Uint8Array.of(byte))]) {
      const send = async () => new Response(ReadableStream.from(chunks), { headers: { "content-type": type } });
      const { calls } = await connectTo({ url, origins: [new URL(url).origin] }, card, send);
      expect(await Array.fromAsync(calls[call](question, {}))).toMatchObject([
        { value: { parts: [{ content: { value: { order: ID } } }] } },
      ]);
    }
  },
);
