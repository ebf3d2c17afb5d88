/** Makes the browser save data as a file. */
/** The browser has started to save the file by then. */
const REVOKE_MS = 60_000;

export function saveFile(name: string, content: BlobPart): void {
  const link = document.createElement("a");
  // With its own media type, the file could open as a page of this origin.
  link.href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), REVOKE_MS);
}
