/** The files of a message, as buttons that download them. */
import type { VNode } from "preact";
import { safeFileName } from "../../../shared/messaging/client/files/names.ts";
import type { ArtifactPart } from "../../../shared/messaging/contract/parts.ts";
import { post } from "../data/api.ts";
import { useAction } from "../data/live.ts";
import { Problem } from "../ui/elements.tsx";
import { saveFile } from "../ui/save-file.ts";

export function Files({ files }: { files: readonly ArtifactPart[] }): VNode | null {
  const { run, error, isBusy } = useAction();
  if (files.length === 0) return null;
  return (
    <>
      <div class="row attachments">
        {files.map((file, index) => (
          <button
            key={index}
            aria-label={`Download ${safeFileName(file.name)} ${sizeText(file.size)}`}
            aria-disabled={isBusy}
            onClick={() => run(() => download(file))}
          >
            <span class="clip">{safeFileName(file.name)}</span> <small>{sizeText(file.size)}</small>
          </button>
        ))}
        {isBusy && <small role="status">Downloading…</small>}
      </div>
      <Problem error={error} />
    </>
  );
}

function sizeText(bytes: number): string {
  if (bytes < 1000) return `${bytes} B`;
  return bytes < 1e6 ? `${Math.round(bytes / 1000)} kB` : `${(bytes / 1e6).toFixed(1)} MB`;
}

async function download(file: ArtifactPart): Promise<void> {
  const response = await post("downloadFile", file);
  const bytes = await response.arrayBuffer().catch(() => undefined);
  // Behind a proxy, a response that the server broke off can look complete.
  if (bytes === undefined || (await digestOf(bytes)) !== file.digest)
    throw new Error("the download was interrupted, or the file does not match its message");
  saveFile(safeFileName(file.name), bytes);
}

async function digestOf(bytes: ArrayBuffer): Promise<string> {
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
  return `sha256:${Array.from(digest, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}
