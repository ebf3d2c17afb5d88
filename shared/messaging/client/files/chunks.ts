/** Cuts a file's content into chunks of the store's size. */
import { badRequest } from "../../../core/contract/errors.ts";
import { FILE_CHUNK_BYTES } from "../../contract/files.ts";

/** The content of a file to upload. */
export type FileSource = Uint8Array | Blob | AsyncIterable<Uint8Array>;

/** Returns 0 for a stream. */
export function knownSize(source: FileSource): number {
  if (source instanceof Uint8Array) return source.length;
  return source instanceof Blob ? source.size : 0;
}

/** Yields at least one chunk. Each is valid only until the next is requested, because they share one buffer. */
export async function* chunksOf(source: FileSource): AsyncGenerator<Buffer, undefined> {
  const buffer = Buffer.alloc(FILE_CHUNK_BYTES);
  let filled = 0;
  for await (const piece of piecesOf(source)) {
    if (!(piece instanceof Uint8Array)) throw notBytes();
    for (let offset = 0; offset < piece.length;) {
      if (filled === buffer.length) {
        yield buffer;
        filled = 0;
      }
      const slice = piece.subarray(offset, offset + buffer.length - filled);
      buffer.set(slice, filled);
      filled += slice.length;
      offset += slice.length;
    }
  }
  yield buffer.subarray(0, filled);
}

async function* piecesOf(source: FileSource): AsyncGenerator {
  if (source instanceof Uint8Array) {
    yield source;
  } else if (source instanceof Blob) {
    // Some browsers cannot iterate a blob's stream.
    for (let start = 0; start < source.size; start += FILE_CHUNK_BYTES)
      yield new Uint8Array(await source.slice(start, start + FILE_CHUNK_BYTES).arrayBuffer());
  } else if (Symbol.asyncIterator in Object(source)) {
    yield* source;
  } else {
    throw notBytes();
  }
}

const notBytes = () =>
  badRequest("a file's content must be bytes", "pass a Uint8Array, a Blob or an async iterable of Uint8Array");
