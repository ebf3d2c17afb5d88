import { basename } from "node:path";
import type { ContentBlock, ResourceLink } from "@agentclientprotocol/sdk";
import type { FileToSend } from "../../../../../shared/requests/client/types.ts";

/** Returns the file in a block of an agent's message, if it has one. `number` goes into the name of an unnamed file. */
export function fileOf(block: ContentBlock, number: number): FileToSend | undefined {
  if (block.type === "image" || block.type === "audio") {
    const name = `${block.type}-${number}.${basename(block.mimeType)}`;
    return { name, mediaType: block.mimeType, content: Buffer.from(block.data, "base64") };
  }
  if (block.type !== "resource") return undefined;
  const { resource } = block;
  const name = basename(resource.uri) || `file-${number}`;
  const content = "text" in resource ? resource.text : Buffer.from(resource.blob, "base64");
  return { name, mediaType: resource.mimeType ?? undefined, content };
}

/** Returns a Markdown link. The runner does not fetch it, because it may have rights that the agent lacks. */
export function linkOf({ title, name, uri }: ResourceLink): string {
  const label = (title || name || uri).replace(/[[\]\\]/g, "\\$&");
  return /[\s()]/.test(uri) ? `[${label}](<${uri}>)` : `[${label}](${uri})`;
}
