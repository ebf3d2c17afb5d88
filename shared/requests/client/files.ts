/** Uploads the files of a request or an answer. */
import type { Session } from "../../sdk/session/types.ts";
import type { ArtifactPart } from "../../messaging/contract/parts.ts";
import type { Destination } from "../../messaging/contract/recipients-shapes.ts";
import { mediaTypeOf } from "../../messaging/client/files/names.ts";
import type { RequestTarget } from "../contract/requests.ts";
import type { FileToSend } from "./types.ts";

export const destinationOf = (target: RequestTarget): Destination =>
  "role" in target ? { kind: "ask", role: target.role } : { kind: "dm", to: target.agent };

export async function uploadAll(
  session: Session,
  files: readonly FileToSend[],
  reader: RequestTarget,
): Promise<ArtifactPart[]> {
  const parts: ArtifactPart[] = [];
  for (const { name, content, mediaType = mediaTypeOf(name) } of files) {
    const source = typeof content === "string" ? new TextEncoder().encode(content) : content;
    parts.push(await session.files.upload(source, { name, mediaType, to: destinationOf(reader) }));
  }
  return parts;
}
