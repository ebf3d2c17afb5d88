/** The SV1 encoding: golden vectors, round trips, and damaged or random input. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { type Codec, decode, encode } from "../../../shared/serving/contract/codec.ts";
import { servingKey } from "../../../shared/serving/rows/keys.ts";
import * as records from "../../../shared/serving/rows/records.ts";
import { Refusal } from "../../../shared/serving/contract/refusals.ts";
import { runs } from "../../support/random/seeded.ts";
import vectors from "../../vectors/sv1.json" with { type: "json" };

const { Operation, Rejection, Send, Submit } = records;
const VECTORS = vectors.map(({ record, value, hex }) => ({
  record,
  value,
  bytes: Buffer.from(hex, "hex"),
  codec: Reflect.get(records, record) as Codec<unknown>,
}));
const bytesOf = (name: string): Buffer[] => VECTORS.filter(({ record }) => record === name).map(({ bytes }) => bytes);
const withByte = (bytes: Buffer, index: number, value: number): Uint8Array => Uint8Array.from(bytes).with(index, value);

test.each(VECTORS)(
  "S.26 S.29 vector %#: $record has one encoding, and rejects damaged ones",
  ({ codec, value, bytes }) => {
    expect(encode(codec, value)).toEqual(bytes);
    expect(decode(codec, bytes)).toEqual(value);
    expect(() => decode(codec, Buffer.concat([bytes, Buffer.of(0)]))).toThrow("trailing_bytes");
    expect(() => decode(codec, withByte(bytes, 2, 0x30))).toThrow("unsupported_definition");
    expect(() => decode(codec, withByte(bytes, 3, 0x3f))).toThrow("unknown_tag");
    for (const length of bytes.keys()) expect(() => decode(codec, bytes.subarray(0, length))).toThrow("truncated");
  },
);

test("S.28 S.30 S.33 payloads and results have at most 64 bytes, operations 170 and rejections 194", () => {
  const longest = (name: string): number => Math.max(...bytesOf(name).map(({ length }) => length));
  expect([Operation.maxBytes, longest("Operation"), Rejection.maxBytes, longest("Rejection")]).toEqual([
    170, 170, 194, 194,
  ]);
  const submit = (payload: string): Buffer => encode(Submit, { codec: 1, revision: 1, deadline: 1, payload });
  expect(() => submit("00".repeat(65))).toThrow("inline_too_long");
  const oversized = Buffer.concat([withByte(submit("00".repeat(64)), 22, 65), Buffer.of(0)]);
  expect(() => decode(Submit, oversized)).toThrow("inline_too_long");
  for (const payload of ["AB", "a", "zz"]) expect(() => submit(payload)).toThrow("invalid_value");
  const wait = { kind: "reply", principal: 1, operation: 1, correlation: 1 } as const;
  const reply = (bytes: number): Buffer =>
    encode(records.Command, { ...wait, replyBytes: bytes, result: "ab".repeat(bytes) });
  expect(decode(records.Command, reply(64))).toMatchObject({ result: "ab".repeat(64) });
  expect(() => reply(65)).toThrow(/inline_too_long|invalid_value/);
  expect(decode(Submit, submit("00".repeat(64))).payload).toHaveLength(128);
});

test("S.27 keys have big-endian IDs, and integers stay in the safe range", () => {
  const { configuration, binding, active, revision, policy, operation, rejection } = servingKey;
  const keys = [configuration, binding, active, revision(1), policy(258), operation(1, 2 ** 53 - 1), rejection(1, 2)];
  expect(keys.map(({ hex }) => hex)).toEqual([
    "0073763163",
    "0073763162",
    "0073763161",
    "00737631760000000000000001",
    "00737631700000000000000102",
    "007376316f0000000000000001001fffffffffffff",
    "007376316500000000000000010000000000000002",
  ]);
  for (const id of [-1, 0.5, 2 ** 53, Number.NaN]) {
    expect(() => encode(records.Command, { kind: "cancel", operation: id })).toThrow("invalid_value");
  }
  expect(() => decode(records.Command, Buffer.from("53563163010000000000002000", "hex"))).toThrow("invalid_value");
});

test("S.33 a phase that does not fit the reply is invalid", () => {
  const PHASE_OFFSET = 86;
  const [pending = Buffer.of(), completed = Buffer.of(), failed = Buffer.of()] = bytesOf("Operation");
  for (const [bytes, phases] of [
    [pending, [1, 2, 4, 5]],
    [completed, [0, 2, 3, 4, 5]],
    [failed, [0, 1, 2, 3, 5]],
  ] as const) {
    for (const phase of phases)
      expect(() => decode(Operation, withByte(bytes, PHASE_OFFSET, phase))).toThrow("invalid_value");
  }
});

test("S.31 the witness tags of the reactive profile are refused", () => {
  const [bytes = Buffer.of()] = bytesOf("Rejection");
  for (const tag of [21, 22, 23, 24]) expect(() => decode(Rejection, withByte(bytes, -1, tag))).toThrow("unknown_tag");
});

const u64 = fc.maxSafeNat();
const payload = fc.uint8Array({ maxLength: 64, size: "max" }).map((bytes) => Buffer.from(bytes).toString("hex"));
const submit = { codec: fc.nat(65_535), revision: u64, deadline: u64, payload };

test("S.26 any signed request survives a round trip", async () => {
  const command = fc.record({ kind: fc.constant("submit"), operation: u64, ...submit });
  const sends = fc.record({
    realm: fc.string({ maxLength: 32 }),
    ingress: u64,
    service: u64,
    principal: u64,
    epoch: u64,
    sequence: u64,
    command,
  });
  await fc.assert(
    fc.property(sends, (send) => {
      expect(decode(Send, encode(Send, send))).toEqual(send);
    }),
    { numRuns: runs(2000) },
  );
});

test("S.16 the commitment covers codec, revision, deadline and payload", async () => {
  const fields = fc.constantFrom("codec", "revision", "deadline", "payload");
  await fc.assert(
    fc.property(fc.record(submit), fc.record(submit), fields, (first, second, field) => {
      const isSame =
        records.commandCommitment(first) === records.commandCommitment({ ...first, [field]: second[field] });
      return isSame === (first[field] === second[field]);
    }),
  );
});

test("S.26 fuzzing: changed bytes are either refused or the only encoding of their value", async () => {
  const edit = fc.record({
    at: fc.nat(),
    bytes: fc.array(fc.nat(255), { maxLength: 9 }),
    resize: fc.constantFrom(0, 0, 0, 1, -1),
  });
  let accepted = 0;
  const property = fc.property(
    fc.constantFrom(...VECTORS),
    fc.array(edit, { minLength: 1, maxLength: 3 }),
    ({ codec, bytes }, edits) => {
      const changed = [...bytes];
      for (const { at, bytes: inserted, resize } of edits)
        changed.splice(at % changed.length, inserted.length + resize, ...inserted);
      let value: unknown;
      try {
        value = decode(codec, Uint8Array.from(changed));
      } catch (error) {
        return error instanceof Refusal && error.status === 400;
      }
      accepted += 1;
      return encode(codec, value).equals(Uint8Array.from(changed));
    },
  );
  await fc.assert(property, { numRuns: runs(30_000) });
  expect(accepted).toBeGreaterThan(50);
});
