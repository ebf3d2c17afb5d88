/**
 * Compresses the source in a large request. A credentials file allows only 256 KiB per message, and Cotal's built-in
 * files would take most of that. The source is always stored as plain text.
 */
import { deflateSync, inflateSync } from "node:zlib";
import { badRequest } from "../core/contract/errors.ts";
import { DEFAULT_LIMITS } from "../core/contract/space-settings.ts";
import { LIMITS } from "./language/limits.ts";

type WithSource = { readonly source?: string | undefined; readonly sourceEncoding?: "deflate" | undefined };

/** Leaves room for the request's envelope and headers. */
const MAX_PLAIN_BYTES = DEFAULT_LIMITS.agent.payload - 4096;

/** Returns `undefined` if the arguments should be sent as they are. */
export function compressSource(args: WithSource): WithSource | undefined {
  const { source } = args;
  // The host refuses these two kinds of source, and can explain why only if it gets them unchanged.
  if (typeof source !== "string" || !source.isWellFormed() || Buffer.byteLength(source) > LIMITS.bundleBytes)
    return undefined;
  if (Buffer.byteLength(JSON.stringify(args)) <= MAX_PLAIN_BYTES) return undefined;
  const compressed = deflateSync(source).toString("base64");
  return compressed.length < Buffer.byteLength(source)
    ? { ...args, source: compressed, sourceEncoding: "deflate" }
    : undefined;
}

export function expandSource<Args extends WithSource>({ sourceEncoding, ...args }: Args): Omit<Args, "sourceEncoding"> {
  if (sourceEncoding === undefined || args.source === undefined) return args;
  try {
    const bytes = inflateSync(Buffer.from(args.source, "base64"), { maxOutputLength: LIMITS.bundleBytes });
    return { ...args, source: bytes.toString() };
  } catch {
    throw badRequest(
      `the compressed source is damaged, or expands to more than ${LIMITS.bundleBytes / 1024} KiB`,
      "send it as plain text, without sourceEncoding",
    );
  }
}
