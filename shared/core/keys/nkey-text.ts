/** The text form of an nkey: base32 of a prefix byte, the key and a checksum. The nkeys library does not export its codec. */
import type { Prefix } from "@nats-io/nkeys";

const ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
const CRC_POLYNOMIAL = 0x1021;

/** Encodes a public or private key. A seed has a different layout. */
export function encodeNkey(prefix: Prefix, key: Uint8Array): string {
  const bytes = Uint8Array.of(prefix, ...key);
  const checksum = crc16(bytes);
  return toBase32([...bytes, checksum & 0xff, checksum >> 8]);
}

/** Returns the 32 key bytes of a seed, between its two prefix bytes and checksum. The caller must validate it first. */
export const rawSeed = (seed: string): Buffer => fromBase32(seed).subarray(2, 34);

/** The prefix of a valid seed's public key, which is in the eight bits after the seed's `S`. */
export const publicPrefixOf = (seed: string): Prefix => fromBase32(seed.slice(1)).readUInt8();

/** Does not validate the text. */
export function fromBase32(text: string): Buffer {
  const bytes: number[] = [];
  let bits = 0;
  let buffer = 0;
  for (const character of text) {
    buffer = ((buffer << 5) | ALPHABET.indexOf(character)) & 0xfff;
    bits += 5;
    if (bits >= 8) {
      bits -= 8;
      bytes.push((buffer >> bits) & 0xff);
    }
  }
  return Buffer.from(bytes);
}

/** Without padding. */
function toBase32(bytes: readonly number[]): string {
  let text = "";
  let bits = 0;
  let buffer = 0;
  for (const byte of bytes) {
    buffer = ((buffer << 8) | byte) & 0xfff;
    for (bits += 8; bits >= 5; bits -= 5) text += ALPHABET.charAt((buffer >> (bits - 5)) & 0x1f);
  }
  return bits === 0 ? text : text + ALPHABET.charAt((buffer << (5 - bits)) & 0x1f);
}

/** CRC-16/XMODEM. */
function crc16(bytes: Uint8Array): number {
  let crc = 0;
  for (const byte of bytes) {
    crc ^= byte << 8;
    for (let bit = 0; bit < 8; bit += 1) crc = ((crc << 1) ^ ((crc & 0x8000) === 0 ? 0 : CRC_POLYNOMIAL)) & 0xffff;
  }
  return crc;
}
