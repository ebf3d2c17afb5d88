/** File names and media types. A received name is the sender's claim, and may be hostile. */

/** Leaves room for a suffix within the 255 bytes that file systems allow. */
const MAX_STEM_BYTES = 150;
const EXTENSION = /\.[A-Za-z0-9]{1,16}$/;
const WINDOWS_DEVICE = /^(?:con|prn|aux|nul|com\d|lpt\d)(?:\.|$)/i;

/**
 * Returns a name without a directory, control or invisible characters, or a leading dot or dash. `suffix` goes before its
 * extension.
 */
export function safeFileName(claimed: string, suffix = ""): string {
  const lastSegment = claimed.slice(Math.max(claimed.lastIndexOf("/"), claimed.lastIndexOf("\\")) + 1);
  const cleaned = lastSegment.replaceAll(/[\p{C}\p{Zl}\p{Zp}<>:"|?*]/gu, "_").replace(/^[\s.~-]+/, "");
  const extension = EXTENSION.exec(cleaned)?.[0] ?? "";
  const fullStem = cleaned.slice(0, cleaned.length - extension.length);
  const { read } = new TextEncoder().encodeInto(fullStem, new Uint8Array(MAX_STEM_BYTES));
  const stem = fullStem.slice(0, read).replace(/[\s.]+$/, "") || "file";
  return `${WINDOWS_DEVICE.test(stem) ? "_" : ""}${stem}${suffix}${extension}`;
}

const MEDIA_TYPES: Readonly<Record<string, string>> = {
  ".csv": "text/csv",
  ".diff": "text/x-diff",
  ".docx": "application/vnd.openxmlformats-officedocument.wordprocessingml.document",
  ".gif": "image/gif",
  ".gz": "application/gzip",
  ".html": "text/html",
  ".jpeg": "image/jpeg",
  ".jpg": "image/jpeg",
  ".json": "application/json",
  ".log": "text/plain",
  ".md": "text/markdown",
  ".mp3": "audio/mpeg",
  ".mp4": "video/mp4",
  ".patch": "text/x-diff",
  ".pdf": "application/pdf",
  ".png": "image/png",
  ".svg": "image/svg+xml",
  ".tar": "application/x-tar",
  ".txt": "text/plain",
  ".wav": "audio/wav",
  ".webp": "image/webp",
  ".xlsx": "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
  ".xml": "application/xml",
  ".yaml": "application/yaml",
  ".yml": "application/yaml",
  ".zip": "application/zip",
};

/** Returns `undefined` for an unknown extension. */
export const mediaTypeOf = (name: string): string | undefined =>
  MEDIA_TYPES[EXTENSION.exec(name)?.[0].toLowerCase() ?? ""];
