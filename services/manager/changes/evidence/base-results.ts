/** Stores how the tests ended on base commits, under `checks/` in the data directory, so that later tasks need not wait. */
import { mkdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { digestHex, digestOf } from "../../../../shared/core/contract/canonical.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { listIfThere, tryReadFile } from "../../../../shared/core/files.ts";
import { writePrivateInSharedFolder } from "../../../../shared/identity/keys/folder.ts";
import { FullRun } from "./check.ts";

const RETENTION_MS = 7 * 86_400_000;

/** `worktree` is the path in which the tests ran, and `outputs` what they left there. */
const BaseResult = z.object({ v: z.literal(2), run: FullRun, worktree: z.string(), outputs: z.array(z.string()) });
export type BaseResult = z.infer<typeof BaseResult>;

const fileOf = (data: string, key: unknown): string =>
  join(data, "checks", `${digestHex(digestOf(JSON.stringify(key)))}.json`);

export const readBaseResult = (data: string, key: unknown): BaseResult | undefined =>
  BaseResult.safeParse(parseJson(tryReadFile(fileOf(data, key)) ?? "")).data;

export function saveBaseResult(data: string, key: unknown, result: BaseResult): void {
  const directory = join(data, "checks");
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  for (const file of listIfThere(directory).map((name) => join(directory, name)))
    if (Date.now() - statSync(file).mtimeMs > RETENTION_MS) rmSync(file);
  writePrivateInSharedFolder(fileOf(data, key), JSON.stringify(result));
}
