/** Stores how checks ended, under `checks/` in the data directory, so that the same files are not tested again. */
import { rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { TestEvidence } from "../../contract/evidence.ts";
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { listIfThere, tryReadFile } from "../../../shared/core/files.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import { TestReport } from "./by-name/report.ts";
import { FullRun } from "./check.ts";

const RETENTION_MS = 7 * 86_400_000;

/** `worktree` is the path in which the tests ran, and `outputs` what they left there. Version 2 did not observe reads. */
const BaseResult = z.object({
  v: z.literal(3),
  run: FullRun,
  worktree: z.string(),
  outputs: z.array(z.string()),
  /** Present if the run failed, and a second one reported its tests by name. */
  report: TestReport.optional(),
  /** When the run ended, if that is known. */
  at: z.number().optional(),
});
export type BaseResult = z.infer<typeof BaseResult>;

const ChangeResult = z.object({ v: z.literal(1), tests: TestEvidence });
type ChangeResult = z.infer<typeof ChangeResult>;

/** Only a digest of the key is stored, so it may have secrets. */
const fileOf = (data: string, key: unknown): string =>
  join(data, "checks", `${digestHex(digestOf(JSON.stringify(key)))}.json`);

const read = (data: string, key: unknown): unknown => parseJson(tryReadFile(fileOf(data, key)) ?? "");

export const readBaseResult = (data: string, key: unknown): BaseResult | undefined =>
  BaseResult.safeParse(read(data, key)).data;

export const readChangeResult = (data: string, key: unknown): TestEvidence | undefined =>
  ChangeResult.safeParse(read(data, key)).data?.tests;

export function saveResult(data: string, key: unknown, result: BaseResult | ChangeResult): void {
  writePrivateInSharedFolder(fileOf(data, key), JSON.stringify(result));
}

/** A task to repeat. */
export function removeOldResults(data: string): void {
  const directory = join(data, "checks");
  for (const file of listIfThere(directory).map((name) => join(directory, name)))
    if (Date.now() - statSync(file).mtimeMs > RETENTION_MS) rmSync(file);
}

export function forgetResult(data: string, key: unknown): void {
  rmSync(fileOf(data, key), { force: true });
}
