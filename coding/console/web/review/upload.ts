/** Uploads the files that are pasted into a task. */
import { MAX_FILES_PER_TURN, MAX_UPLOAD_BYTES } from "../../../../shared/agents/contract/upload-limits.ts";
import { type Result, call } from "../../../../console/web/data/api.ts";

export type Uploaded = Result<"upload">;

const base64Of = (file: File): Promise<string> =>
  new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.addEventListener("load", () => resolve((reader.result as string).split(",")[1] ?? ""));
    reader.addEventListener("error", () => reject(new Error(`cannot read ${file.name}`)));
    reader.readAsDataURL(file);
  });

/** Returns the earlier files and the added ones. */
export async function uploadFiles(earlier: readonly Uploaded[], added: readonly File[]): Promise<Uploaded[]> {
  if (earlier.length + added.length > MAX_FILES_PER_TURN || added.some(({ size }) => size > MAX_UPLOAD_BYTES))
    throw new Error(`a task can have ${MAX_FILES_PER_TURN} files of at most ${MAX_UPLOAD_BYTES / 2 ** 20} MiB each`);
  const all = [...earlier];
  for (const file of added) all.push(await call("upload", { name: file.name, base64: await base64Of(file) }));
  return [...new Map(all.map((file) => [file.sha256, file])).values()];
}
