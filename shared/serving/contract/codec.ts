/**
 * Building blocks of SV1, the binary encoding of Serving's signed requests and stored records. `records.ts` combines
 * them into the actual layouts.
 *
 * Invariants
 * 1. Each value has exactly one encoding. Decoding rejects unknown tags, out-of-range values and trailing bytes.
 * 2. Fields are written in the order of their declaration. Integers are little-endian.
 * 3. Byte strings are lowercase hex in memory, as they are in JSON.
 */
import { refuse } from "./refusals.ts";

type Cursor = { readonly buffer: Buffer; offset: number };

export type Codec<T> = {
  readonly maxBytes: number;
  write(cursor: Cursor, value: T): void;
  read(cursor: Cursor): T;
};
export type ValueOf<C> = C extends Codec<infer T> ? T : never;

type Fields = Readonly<Record<string, Codec<unknown>>>;
type Struct<F extends Fields> = { readonly [Name in keyof F]: ValueOf<F[Name]> };
type Variants = Readonly<Record<string, Fields>>;
type Variant<V extends Variants> = { [Kind in keyof V]: { readonly kind: Kind } & Struct<V[Kind]> }[keyof V];

export const HEX = /^(?:[0-9a-f]{2})*$/;
const MAGIC = "SV1";

/** Reused, because a record is usually far smaller than its maximum. */
let scratch = Buffer.alloc(0);

/** Throws `invalid_value` if a field does not fit its type. */
export function encode<T>(codec: Codec<T>, value: NoInfer<T>): Buffer {
  if (scratch.length < codec.maxBytes) scratch = Buffer.alloc(codec.maxBytes);
  const cursor = { buffer: scratch, offset: 0 };
  codec.write(cursor, value);
  return Buffer.from(scratch.subarray(0, cursor.offset));
}

/** Throws a `Refusal` unless `bytes` is exactly one valid value. */
export function decode<T>(codec: Codec<T>, bytes: Uint8Array): T {
  const cursor = { buffer: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), offset: 0 };
  const value = codec.read(cursor);
  if (cursor.offset !== bytes.length) throw refuse("trailing_bytes");
  return value;
}

/** Moves past `length` bytes and returns the offset of the first. */
function advance(cursor: Cursor, length: number): number {
  if (cursor.offset + length > cursor.buffer.length) throw refuse("truncated");
  cursor.offset += length;
  return cursor.offset - length;
}

function inRange(value: number, max: number): number {
  if (!Number.isInteger(value) || value < 0 || value > max) throw refuse("invalid_value");
  return value;
}

const unsigned = (size: number): Codec<number> => ({
  maxBytes: size,
  write: (cursor, value) => cursor.buffer.writeUIntLE(inRange(value, 256 ** size - 1), advance(cursor, size), size),
  read: (cursor) => cursor.buffer.readUIntLE(advance(cursor, size), size),
});

export const u8 = unsigned(1);
export const u16 = unsigned(2);
const u32 = unsigned(4);

/** Eight bytes, limited to JavaScript's safe integers. */
export const u64: Codec<number> = {
  maxBytes: 8,
  write: (cursor, value) => {
    u32.write(cursor, inRange(value, Number.MAX_SAFE_INTEGER) % 2 ** 32);
    u32.write(cursor, Math.floor(value / 2 ** 32));
  },
  read: (cursor) => inRange(u32.read(cursor) + u32.read(cursor) * 2 ** 32, Number.MAX_SAFE_INTEGER),
};

/** One byte: the value's index in `values`. */
export const oneOf = <const T>(values: readonly T[]): Codec<T> => ({
  maxBytes: 1,
  write: (cursor, value) => u8.write(cursor, values.indexOf(value)),
  read: (cursor) => {
    const value = values[u8.read(cursor)];
    if (value === undefined) throw refuse("unknown_tag");
    return value;
  },
});

export const bool: Codec<boolean> = oneOf([false, true]);

/** Exactly `length` bytes. */
export const fixed = (length: number): Codec<string> => ({
  maxBytes: length,
  write: (cursor, hex) => {
    if (hex.length !== length * 2 || !HEX.test(hex)) throw refuse("invalid_value");
    cursor.buffer.write(hex, advance(cursor, length), "hex");
  },
  read: (cursor) => cursor.buffer.toString("hex", advance(cursor, length), cursor.offset),
});

/** A length byte, then up to `max` bytes. */
export function inline(max: number, encoding: "hex" | "latin1" = "hex"): Codec<string> {
  const alphabet = encoding === "hex" ? HEX : /^[ -~]*$/;
  const checkLength = (length: number): number => {
    if (length > max) throw refuse("inline_too_long");
    return length;
  };
  const codec: Codec<string> = {
    maxBytes: 1 + max,
    write: (cursor, value) => {
      const length = checkLength(Buffer.byteLength(value, encoding));
      u8.write(cursor, length);
      cursor.buffer.write(value, advance(cursor, length), encoding);
    },
    read: (cursor) => cursor.buffer.toString(encoding, advance(cursor, checkLength(u8.read(cursor))), cursor.offset),
  };
  return refine(codec, (value) => alphabet.test(value));
}

/** A length byte, then up to `max` printable ASCII characters. */
export const text = (max: number): Codec<string> => inline(max, "latin1");

/** A presence byte, then the value if there is one. */
export const optional = <T>(codec: Codec<T>): Codec<T | undefined> => ({
  maxBytes: 1 + codec.maxBytes,
  write: (cursor, value) => {
    bool.write(cursor, value !== undefined);
    if (value !== undefined) codec.write(cursor, value);
  },
  read: (cursor) => (bool.read(cursor) ? codec.read(cursor) : undefined),
});

/** A count byte, then up to `max` values. */
export const list = <T>(codec: Codec<T>, max: number): Codec<readonly T[]> => ({
  maxBytes: 1 + max * codec.maxBytes,
  write: (cursor, values) => {
    u8.write(cursor, inRange(values.length, max));
    for (const value of values) codec.write(cursor, value);
  },
  read: (cursor) => Array.from({ length: inRange(u8.read(cursor), max) }, () => codec.read(cursor)),
});

export function struct<F extends Fields>(fields: F): Codec<Struct<F>> {
  const entries = Object.entries(fields);
  return {
    maxBytes: entries.reduce((sum, [, codec]) => sum + codec.maxBytes, 0),
    write: (cursor, value) => {
      for (const [name, codec] of entries) codec.write(cursor, value[name]);
    },
    read: (cursor) => {
      const value: Record<string, unknown> = {};
      for (const [name, codec] of entries) value[name] = codec.read(cursor);
      return value as Struct<F>;
    },
  };
}

/** One byte, the index of the value's `kind` in `variants`, then that variant's fields. */
export function union<V extends Variants>(variants: V): Codec<Variant<V>> {
  const cases = Object.entries(variants).map(([kind, fields]) => ({ kind, body: struct(fields) }));
  const tag = oneOf(cases);
  return {
    maxBytes: 1 + Math.max(...cases.map(({ body }) => body.maxBytes)),
    write: (cursor, value) => {
      const match = cases.find(({ kind }) => kind === value.kind);
      if (match === undefined) throw refuse("invalid_value");
      tag.write(cursor, match);
      match.body.write(cursor, value);
    },
    read: (cursor) => {
      const { kind, body } = tag.read(cursor);
      return { kind, ...body.read(cursor) } as Variant<V>;
    },
  };
}

/** `SV1`, a one-letter tag, then the body. */
export const record = <T>(tag: string, body: Codec<T>): Codec<T> => ({
  maxBytes: 4 + body.maxBytes,
  write: (cursor, value) => {
    cursor.buffer.write(MAGIC + tag, advance(cursor, 4), "latin1");
    body.write(cursor, value);
  },
  read: (cursor) => {
    const header = cursor.buffer.toString("latin1", advance(cursor, 4), cursor.offset);
    if (!header.startsWith(MAGIC)) throw refuse("unsupported_definition");
    if (!header.endsWith(tag)) throw refuse("unknown_tag");
    return body.read(cursor);
  },
});

/** Adds a rule that applies to both encoding and decoding. */
export function refine<T>(codec: Codec<T>, isValid: (value: T) => boolean): Codec<T> {
  const check = (value: T): T => {
    if (!isValid(value)) throw refuse("invalid_value");
    return value;
  };
  return {
    maxBytes: codec.maxBytes,
    write: (cursor, value) => codec.write(cursor, check(value)),
    read: (cursor) => check(codec.read(cursor)),
  };
}
