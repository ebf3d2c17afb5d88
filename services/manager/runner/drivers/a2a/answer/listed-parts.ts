/** Lists an answer's parts for its sender, with what the text alone would lose. */
import { isDeepStrictEqual } from "node:util";
import type { Part } from "@a2a-js/sdk";
import { detailsOf } from "../../../../../../shared/a2a/contract/part-details.ts";
import type { Json } from "../../../../../../shared/core/contract/canonical.ts";
import type { ListedPart } from "../../../../../../shared/requests/contract/answer-parts.ts";

/** Joins the pieces of a streamed text. `files` are the parts whose content the answer has, in their order. */
export function listParts(groups: readonly (readonly Part[])[], files: readonly Part[]): ListedPart[] {
  return groups.flatMap((parts) => {
    const listed: ListedPart[] = [];
    for (const part of parts) {
      const { content } = part;
      const details = detailsOf(part);
      const last = listed.at(-1);
      if (content?.$case === "data") listed.push({ kind: "data", data: content.value as Json, ...details });
      else if (content?.$case !== "text") {
        if (files.includes(part)) listed.push({ kind: "file", index: files.indexOf(part), ...details });
      } else if (last?.kind === "text" && isDeepStrictEqual(detailsOf(last), details)) last.text += content.value;
      else if (content.value !== "") listed.push({ kind: "text", text: content.value, ...details });
    }
    return listed;
  });
}

/** Puts the answer's flattened text first, in place of its text parts. */
export function withFlattenedText(parts: readonly ListedPart[], text: string): ListedPart[] {
  const texts = parts.filter(({ kind }) => kind === "text");
  const details = texts.length === 1 ? detailsOf(texts[0] ?? {}) : {};
  const others = parts.filter(({ kind }) => kind !== "text");
  return text === "" ? others : [{ kind: "text", text, ...details }, ...others];
}

/** Whether the parts say more than an answer's text and files do. */
export const hasMoreThanText = (parts: readonly ListedPart[]): boolean =>
  parts.some(({ kind, mediaType, metadata }) =>
    kind === "file" ? metadata !== undefined : kind === "data" || (mediaType ?? metadata) !== undefined,
  );
