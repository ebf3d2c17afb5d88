/** The text form of keys, against the nkeys library. */
import { Prefix, createPair, fromPublic } from "@nats-io/nkeys";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { encodeNkey, fromBase32, publicPrefixOf } from "../../../shared/core/keys/nkey-text.ts";
import { runs } from "../../support/random/seeded.ts";

const KINDS = ["Operator", "Account", "User", "Server", "Cluster", "Curve"] as const;

const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

test.each(KINDS)("a key of the kind %s has the same text as in the library", (kind) => {
  const pair = createPair(Prefix[kind]);
  const reencode = (prefix: Prefix, key: string) => encodeNkey(prefix, fromBase32(key).subarray(1, -2));
  const [publicKey, privateKey] = [pair.getPublicKey(), text(pair.getPrivateKey())];
  expect(publicPrefixOf(text(pair.getSeed()))).toBe(Prefix[kind]);
  expect(reencode(Prefix[kind], publicKey)).toBe(publicKey);
  expect(reencode(Prefix.Private, privateKey)).toBe(privateKey);
});

test("the library accepts the checksum of any 32 bytes, which decode unchanged", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 32, maxLength: 32 }), (key) => {
      const encoded = encodeNkey(Prefix.User, key);
      expect(fromPublic(encoded).getPublicKey()).toBe(encoded);
      expect([...fromBase32(encoded).subarray(1, -2)]).toEqual([...key]);
    }),
    { numRuns: runs(200) },
  );
});
