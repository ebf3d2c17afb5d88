/** Converts a task's parts to an answer's text and files. */
import { basename } from "node:path";
import type { Part } from "@a2a-js/sdk";
import { httpUrl } from "../../../../../../shared/agents/files/a2a-fields.ts";
import { mediaTypeOf } from "../../../../../../shared/messaging/client/files/names.ts";
import type { OutputListener } from "../../driver.ts";
import type { ServerConnection } from "../connection.ts";
import { LimitExceeded, MAX_REPLY_BYTES, isAllowed } from "../http.ts";
import { textIn } from "../wire/parts.ts";

/** With a schema, the data alone is the answer. */
export function answerText(groups: readonly (readonly Part[])[], hasSchema: boolean): string {
  const data = groups.flat().flatMap(({ content }) => (content?.$case === "data" ? JSON.stringify(content.value) : []));
  const paragraphs = hasSchema && data.length > 0 ? data : [...groups.map(textIn), ...data];
  return paragraphs.filter(Boolean).join("\n\n").trim();
}

/** Passes the files among the parts to `addFile`. Returns those parts, and a remark on each that was left out. */
export async function deliverFiles(
  { server, fetch }: ServerConnection,
  parts: readonly Part[],
  addFile: OutputListener["file"],
  signal: AbortSignal,
): Promise<{ delivered: Part[]; remarks: string[] }> {
  const delivered: Part[] = [];
  const remarks: string[] = [];
  let bytes = 0;
  const download = async (url: string): Promise<{ file: Buffer; servedAs?: string | undefined }> => {
    // The file's host may be another than the agent's server, so its failure is no outage of that server.
    const response = await fetch(url, { signal }).catch((error: Error) => {
      throw new Error(`its file cannot be fetched: ${error.message}`);
    });
    if (!response.ok) throw new Error(`its file cannot be fetched: HTTP ${response.status}`);
    const servedAs = response.headers.get("content-type")?.split(";")[0];
    return { file: Buffer.from(await response.arrayBuffer()), servedAs };
  };
  for (const part of parts) {
    const { content, filename, mediaType } = part;
    if (content?.$case !== "raw" && content?.$case !== "url") continue;
    const url = content.$case === "url" ? httpUrl(content.value) : undefined;
    const name = filename || basename(url?.pathname ?? "") || "file";
    if (content.$case === "url" && (addFile === undefined || !isAllowed(server, url))) {
      remarks.push(`[The file ${name} was not fetched. Its address is ${content.value}]`);
    } else if (addFile === undefined) {
      remarks.push(`[The file ${name} is left out, because only a request can return files.]`);
    } else {
      const { file, servedAs } =
        content.$case === "raw" ? { file: content.value, servedAs: undefined } : await download(content.value);
      bytes += file.length;
      if (bytes > MAX_REPLY_BYTES) throw new LimitExceeded(`its files are over ${MAX_REPLY_BYTES / 2 ** 20} MiB`);
      addFile({ name, content: file, mediaType: mediaType || (mediaTypeOf(name) ?? servedAs) });
      delivered.push(part);
    }
  }
  return { delivered, remarks };
}
