/**
 * Message parts (§5): text, data, artifact and namespaced extensions.
 *
 * Senders reject invalid parts. Receivers ignore extension kinds that they do not know (§11).
 */
import { z } from "zod";
import { DIGEST } from "../../core/contract/grammar.ts";
import { type Json, nonJsonProblem, digestOf } from "../../core/contract/canonical.ts";
import { badRequest, CotalError, ErrorCode } from "../../core/contract/errors.ts";
import { isObject } from "../../core/contract/json.ts";
import { keepStart } from "../../core/contract/shorten.ts";

/** Two or more labels, of any length and case, as in the specification's message schema. */
const EXTENSION_KIND = /^[A-Za-z0-9-]+(?:\.[A-Za-z0-9-]+)+$/;

export const TextPart = z.looseObject({ kind: z.literal("text"), text: z.string() });
export const DataPart = z.looseObject({ kind: z.literal("data"), data: z.json() });
export const ArtifactPart = z.looseObject({
  kind: z.literal("artifact"),
  name: z.string(),
  mediaType: z.string(),
  digest: z.string().regex(DIGEST),
  size: z.number().min(0),
});
export const ExtensionPart = z.looseObject({ kind: z.string().regex(EXTENSION_KIND) });
/** One piece of a message: text, JSON data, a reference to a file (artifact), or a kind of your own. */
export const Part = z.union([TextPart, DataPart, ArtifactPart, ExtensionPart]);

export type TextPart = { kind: "text"; text: string };
export type DataPart = { kind: "data"; data: Json };
/** Refers to a file by its digest. The name, media type and size are the sender's claims. */
export type ArtifactPart = {
  kind: "artifact";
  name: string;
  mediaType: string;
  digest: string;
  size: number;
};
export type ExtensionPart = { kind: `${string}.${string}`; [key: string]: unknown };
export type Part = TextPart | DataPart | ArtifactPart | ExtensionPart;

/** Marks a reply that was sent on a managed agent's behalf, not by its model. Do not answer it automatically. */
export const AUTOMATIC_PART = "ai.cotal.automatic";

/** Counts the steps of an exchange among managed agents, so that their runners can stop a loop. */
export const EXCHANGE_PART = "ai.cotal.exchange";

/**
 * Creates a text part.
 * @example await session.send("general", [text("Build finished"), { kind: "data", data: { passed: 12 } }]);
 */
export function text(value: string): TextPart {
  return { kind: "text", text: value };
}

/**
 * Replaces each half of a character in the text parts with U+FFFD, as writing UTF-8 does. `slice` leaves such halves.
 * It accepts parts that have not been validated yet, and leaves everything else to `checkParts`.
 */
export function withWellFormedText<T>(parts: readonly T[]): readonly T[] {
  if (!Array.isArray(parts) || !parts.some(hasHalfCharacter)) return parts;
  return parts.map((part: T) => (hasHalfCharacter(part) ? { ...part, text: part.text.toWellFormed() } : part));
}

const hasHalfCharacter = (part: unknown): part is TextPart =>
  isObject(part) && part["kind"] === "text" && typeof part["text"] === "string" && !part["text"].isWellFormed();

/** The text parts, joined with newlines. */
export function textOfParts(parts: readonly Part[]): string {
  const texts: string[] = [];
  for (const part of parts) if (part.kind === "text" && "text" in part) texts.push(String(part.text));
  return texts.join("\n");
}

type Field = { readonly name: string; readonly expected: string; readonly isValid: (value: unknown) => boolean };

const isString = (value: unknown) => typeof value === "string";

/**
 * A fast equivalent of the schemas above, used for every received part. Zod costs up to 60 times as much as JSON
 * parsing, so one hostile message could block a client for half a second. A property test checks that the two agree.
 */
const CORE_KINDS: ReadonlyMap<string, readonly Field[]> = new Map([
  ["text", [{ name: "text", expected: "a string", isValid: isString }]],
  ["data", [{ name: "data", expected: "a JSON value", isValid: (value: unknown) => value !== undefined }]],
  [
    "artifact",
    [
      { name: "name", expected: "a string", isValid: isString },
      { name: "mediaType", expected: "a string", isValid: isString },
      {
        name: "digest",
        expected: "sha256: and 64 lowercase hexadecimal digits",
        isValid: (value: unknown) => typeof value === "string" && DIGEST.test(value),
      },
      {
        name: "size",
        expected: "a number, 0 or more",
        isValid: (value: unknown) => typeof value === "number" && Number.isFinite(value) && value >= 0,
      },
    ],
  ],
]);

/** Whether a received part is valid. Its message must already have passed `isBounded` in `canonical.ts`. */
export function isPart(part: { readonly kind: string; readonly [name: string]: unknown }): boolean {
  const fields = CORE_KINDS.get(part.kind);
  if (fields === undefined) return EXTENSION_KIND.test(part.kind);
  return fields.every((field) => field.isValid(part[field.name]));
}

/**
 * Validates outgoing parts. Throws `bad-request` with a path such as `parts[0].data.a[1]`. Custom kinds must be
 * reverse-DNS names (§5, §11).
 */
export function checkParts(parts: readonly unknown[]): asserts parts is readonly Part[] {
  // `forEach` would skip holes in a sparse array.
  for (const [index, part] of parts.entries()) checkPart(part, `parts[${index}]`);
}

function checkPart(part: unknown, path: string): void {
  // The depth limit applies to the whole message, in which a part is at depth 2.
  const problem = nonJsonProblem(part, path, 2);
  if (problem !== undefined) throw badRequest(problem);
  if (typeof part !== "object" || part === null || Array.isArray(part)) throw badRequest(`${path} is not an object`);
  const members = part as Record<string, unknown>;
  const kind = members["kind"];
  if (typeof kind !== "string") throw badRequest(`${path}.kind is missing`);
  const fields = CORE_KINDS.get(kind);
  if (fields === undefined && !EXTENSION_KIND.test(kind)) {
    throw badRequest(
      `${path}.kind ${JSON.stringify(keepStart(kind, 80))} is neither a core kind nor reverse-DNS`,
      "use text, data or artifact, or a name under a domain you control, such as com.acme.snapshot",
    );
  }
  const wrong = fields?.find((field) => !field.isValid(members[field.name]));
  if (wrong !== undefined) throw badRequest(`${path}.${wrong.name} must be ${wrong.expected}`);
}

/**
 * Verifies fetched bytes against an artifact's digest (§5) and throws `contract-mismatch` if they differ. The sender's
 * `size` field is not trusted or used.
 * @example if (part.kind === "artifact") verifyArtifact(part, await download(part));
 */
export function verifyArtifact(part: { readonly digest: string }, bytes: Uint8Array): void {
  if (digestOf(bytes) !== part.digest) {
    throw new CotalError(ErrorCode.ContractMismatch, "the fetched bytes do not match the artifact's digest", {
      next: "fetch it again from a source you trust; do not use these bytes",
    });
  }
}
