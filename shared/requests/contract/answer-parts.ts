/**
 * An answer's parts in their order, with media types and metadata. They travel inside the reply's `ai.cotal.reply` part,
 * which no release shows to a reader, so the reply's own text, data and files keep their meaning.
 */
import { z } from "zod";
import type { Json } from "../../core/contract/canonical.ts";
import type { ArtifactPart, DataPart, Part, TextPart } from "../../messaging/contract/parts.ts";
import { REPLY_PART } from "./requests.ts";

/** What A2A adds to a part's content. */
export type PartDetails = { mediaType?: string; metadata?: { readonly [key: string]: Json } };

/** A piece of an A2A agent's answer. */
export type AnswerPart = (TextPart | DataPart | ArtifactPart) & PartDetails;

/** `index` counts the reply's files. */
export type ListedPart = (TextPart | DataPart | { kind: "file"; index: number }) & PartDetails;

const details = { mediaType: z.string().optional(), metadata: z.record(z.string(), z.unknown()).optional() };
const ListedParts = z.array(
  z.discriminatedUnion("kind", [
    z.object({ kind: z.literal("text"), text: z.string(), ...details }),
    z.object({ kind: z.literal("data"), data: z.unknown().refine((data) => data !== undefined), ...details }),
    z.object({ kind: z.literal("file"), index: z.int().min(0), ...details }),
  ]),
);

/** Returns undefined unless the reply has a valid list. */
export function answerPartsIn(reply: readonly Part[], files: readonly ArtifactPart[]): AnswerPart[] | undefined {
  const ending = reply.find(({ kind }) => kind === REPLY_PART);
  if (ending === undefined || !("parts" in ending)) return undefined;
  const listed = ListedParts.safeParse(ending["parts"]).data as ListedPart[] | undefined;
  const parts = listed?.map((part) => {
    if (part.kind !== "file") return part;
    const file = files[part.index];
    return file && { ...file, ...(part.metadata && { metadata: part.metadata }) };
  });
  return parts?.every((part) => part !== undefined) === true ? parts : undefined;
}
