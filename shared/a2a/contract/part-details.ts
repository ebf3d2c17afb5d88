/** Copies a part's media type and metadata between A2A's form and Cotal's. */
import { isObject } from "../../core/contract/json.ts";
import type { PartDetails } from "../../requests/contract/answer-parts.ts";

/** Leaves out what is empty or has the wrong type. */
export function detailsOf(part: object): PartDetails {
  const { mediaType, metadata } = part as { readonly mediaType?: unknown; readonly metadata?: unknown };
  const hasMetadata = isObject(metadata) && Object.keys(metadata).length > 0;
  return {
    ...(typeof mediaType === "string" && mediaType !== "" && { mediaType }),
    ...(hasMetadata && { metadata: metadata as NonNullable<PartDetails["metadata"]> }),
  };
}
