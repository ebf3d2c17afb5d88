/** Which sequences of a stream existed during a pass. Each row covers one range of sequences, with a bit for each. */
import { deflateSync, inflateSync } from "node:zlib";
import { z } from "zod";

export const RANGE_LENGTH = 2 ** 18;

export const SnapshotRow = z.object({
  v: z.literal(1),
  /** The stream's creation time, and its last sequence and the broker's time once the range had been read. */
  created: z.string(),
  lastSeq: z.int(),
  atMs: z.number(),
  /** The last sequence that the pass has looked for. */
  through: z.int(),
  bits: z.base64(),
});
export type SnapshotRow = z.infer<typeof SnapshotRow>;

export const rangeOf = (seq: number): number => Math.floor(seq / RANGE_LENGTH);

export class SequenceSet {
  readonly #bits: Buffer;

  constructor(encoded?: string) {
    this.#bits = encoded === undefined ? Buffer.alloc(RANGE_LENGTH / 8) : inflateSync(Buffer.from(encoded, "base64"));
  }

  add(seq: number): void {
    const [byte, mask] = positionOf(seq);
    this.#bits.writeUInt8(this.#bits.readUInt8(byte) | mask, byte);
  }

  has(seq: number): boolean {
    const [byte, mask] = positionOf(seq);
    return (this.#bits.readUInt8(byte) & mask) !== 0;
  }

  encode(): string {
    return deflateSync(this.#bits).toString("base64");
  }
}

const positionOf = (seq: number): [byte: number, mask: number] => [(seq % RANGE_LENGTH) >> 3, 1 << (seq % 8)];
