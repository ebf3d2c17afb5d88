/** Idempotency keys with which work that is repeated after a crash finds the requests of its earlier attempt. */
import { canonicalDigest } from "../../core/contract/canonical.ts";
import type { RequestTarget } from "../contract/requests.ts";
import type { Content } from "../../messaging/client/publish/compose.ts";
import { withWellFormedText } from "../../messaging/contract/parts.ts";
import { jsonSchemaIn } from "./json-schema.ts";
import type { RequestOptions } from "./types.ts";

export type ChildKeys = (to: RequestTarget, content: Content, options: RequestOptions) => string;

/** `work` is the same in each attempt. Asking the same thing twice in one attempt gives two keys. */
export function createChildKeys(work: string): ChildKeys {
  const counts = new Map<string, number>();
  return (to, content, options) => {
    const { thread = null, schema = null, files = [] } = options;
    const jsonSchema = jsonSchemaIn(options);
    const fileNames = files.map(({ name }) => name);
    const sent = typeof content === "string" ? content.toWellFormed() : withWellFormedText(content);
    const digest = canonicalDigest([work, to, sent, thread, schema, fileNames, ...(jsonSchema ? [jsonSchema] : [])]);
    const count = (counts.get(digest) ?? 0) + 1;
    counts.set(digest, count);
    return `${digest}/${count}`;
  };
}
