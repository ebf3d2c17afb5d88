/** Identifies an artifact with its content, to recognise it in a later copy of its task. */
import { createHash } from "node:crypto";
import type { Artifact } from "@a2a-js/sdk";
import { isObject } from "../../../../../../shared/core/contract/json.ts";

/** A server that stores protocol buffers returns an object's keys in any order. */
const sortKeys = (_key: string, value: unknown): unknown =>
  isObject(value) ? Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1))) : value;

export function artifactDigest({ artifactId, parts }: Artifact): string {
  const hash = createHash("sha256").update(JSON.stringify([artifactId]));
  for (const { content } of parts)
    hash.update(content?.$case === "raw" ? content.value : JSON.stringify([content?.value], sortKeys));
  return hash.digest("base64url").slice(0, 22);
}
