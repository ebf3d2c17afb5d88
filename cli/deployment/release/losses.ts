/** Tells the operator what a rollback loses if it restores the upgrade's backup. */
import { join } from "node:path";
import { knownSpaces } from "../../../shared/local/state-folder.ts";
import { Line, partFile } from "../../../shared/backup/format.ts";
import { readLines } from "../../../shared/backup/lines.ts";
import { WORKFLOWS_FILE } from "../../backup/workflows.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { Output } from "../../core/output/output.ts";
import { plural } from "../../core/output/text.ts";
import { VOLUMES, readManifest, verify } from "../backup/manifest.ts";
import { backUpSpaces } from "../backup/save.ts";

export async function describeRestore(folder: string, out: Output): Promise<void> {
  const { takenAt } = await verify(folder);
  out.lines(
    `Going back restores the backup of ${takenAt}, and everything since then is lost:`,
    "messages, runs, answers, grants, revocations, unpushed commits, and changes to the deployment's settings.",
    "Everyone must sign in again, and unfinished runs repeat the steps that they have taken since.",
  );
}

/** Counts what is newer than the backup, in a temporary backup of each space. */
export async function countLosses(folder: string, out: Output): Promise<void> {
  const { takenAt, spaces } = readManifest(folder);
  const since = Date.parse(takenAt);
  const names = knownSpaces(VOLUMES.state);
  await backUpSpaces(names);
  for (const space of names) {
    const newer = async (file: string, prefix = ""): Promise<number> => {
      let count = 0;
      for await (const { at, subject } of readLines(join(VOLUMES.scratch, space), file, Line))
        if (at > since && subject.startsWith(prefix)) count += 1;
      return count;
    };
    const losses = [
      plural(await newer(partFile("chat")), "post"),
      plural(await newer(partFile("dm")), "direct message"),
      plural(await newer(partFile("task")), "role request"),
      `changes to ${plural(await newer(WORKFLOWS_FILE, kvKey(spaceNames(space).bucket.workflow, "state.")), "run")}`,
    ];
    const isNew = !spaces.some(({ name }) => name === space);
    out.lines(`  ${space} would ${isNew ? "be deleted, with" : "lose at least"} ${losses.join(", ")}.`);
  }
}
