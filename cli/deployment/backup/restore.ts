/** The steps of `deploy/restore`, in their order. */
import { basename, join } from "node:path";
import { webhookPaths } from "../../../launcher/stack/notifier.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { listIfThere } from "../../../shared/core/files.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import type { Runs } from "../../../shared/workflows/client/types.ts";
import type { RunSummary } from "../../../shared/workflows/contract/shapes.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { type Target, resolveTarget } from "../../core/connection/target.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";
import { isUserSpace } from "../../../shared/local/sign-in/sign-in.ts";
import { issueIdentity } from "../../webhooks/identity.ts";
import { CONTAINER_USER, type Checkout, setOwner } from "../checkout.ts";
import { becomeContainerUser, runProgram } from "../programs.ts";
import { restoreHostFiles } from "./host-files.ts";
import { recordBackup } from "./live/archives.ts";
import { ARCHIVES, VOLUMES, readManifest, verify } from "./manifest.ts";
import { brokerOptions } from "./save.ts";

/** The error code of a run that a restore has paused. */
const RESTORED = "restored";

export async function unpackHostFiles(checkout: Checkout, folder: string, out: Output): Promise<void> {
  const { takenAt, checkout: formerRoot } = await verify(folder);
  const aside = `backups/replaced-${new Date().toISOString().replaceAll(/[-:]|\.\d+/g, "")}`;
  const replaced = await restoreHostFiles(checkout, { archive: join(folder, ARCHIVES.host), formerRoot, aside });
  out.lines(`Verified the backup of ${takenAt}, and restored the host's files.`);
  if (replaced.length > 0) out.lines(`These had changed since, and are now in ${aside}: ${replaced.join(", ")}`);
}

export async function restoreSpaces(folder: string, out: Output): Promise<void> {
  const { spaces, takenAt } = readManifest(folder);
  const extract = (archive: string, target: string): Promise<string> =>
    runProgram(`unpack ${archive}`, ["tar", "-xpf", join(folder, archive), "--numeric-owner", "-C", target]);
  const asUser = (action: string, ...command: string[]): Promise<string> =>
    runProgram(action, command, { user: CONTAINER_USER });
  const initialise = ["node", "services/trust/initialise.ts"];
  setOwner(VOLUMES.scratch, CONTAINER_USER);
  await extract(ARCHIVES.spaces, VOLUMES.scratch);
  await asUser("create the key folders", ...initialise, "folders", ...spaces.map(({ name }) => name));
  for (const { name, isAdded } of spaces) {
    const action = `restore the space ${name}`;
    await asUser(
      action,
      "cotal",
      "restore",
      join(VOLUMES.scratch, name),
      ...brokerOptions(),
      ...replicaOptions(),
      "--no-wait",
    );
    if (isAdded) await asUser(action, ...initialise, "add", name);
    out.lines(`Restored the space ${name}.`);
  }
  await extract(ARCHIVES.webhooks, VOLUMES.desk);
  recordBackup(takenAt);
}

/** The deployment's replica count replaces the backup's, so that a restore can change the number of brokers. */
function replicaOptions(): string[] {
  const replicas = process.env["COTAL_REPLICAS"];
  return replicas === "1" || replicas === "3" ? ["--replicas", replicas] : [];
}

/** A run or an actor that cannot continue is named, and does not stop the others. `cotal doctor` then reports it. */
export async function resumeWork({ keepsPaused }: { readonly keepsPaused: boolean }, out: Output): Promise<void> {
  becomeContainerUser();
  const report = (what: string) => (thrown: unknown) => {
    const { code, message } = toCotalError(thrown);
    if (code === ErrorCode.Unavailable) throw thrown;
    out.lines(`Cannot ${what}: ${oneLine(message)}`);
  };
  const targets = listIfThere(trustPaths(VOLUMES.desk).spaces).map((space) => resolveTarget({ space }));
  for (const target of targets.filter(isUserSpace)) {
    // A backup has no digests of secrets.
    for (const actor of actorsWithSecrets(target))
      await issueIdentity(target, actor, []).catch(report(`renew ${actor}`));
    await withClient(target, operatorCredentials(target), async (client) => {
      const runs = runsOf(client);
      // Resuming a run also resumes its children.
      const restored = (await pausedRuns(runs)).filter(({ error }) => error?.code === RESTORED);
      for (const { runId } of restored.filter(({ parent }) => !restored.some((run) => run.runId === parent?.run))) {
        if (keepsPaused) out.lines(`Run ${runId} is paused.`);
        else await runs.resume(runId).then(() => out.lines(`Resumed run ${runId}.`), report(`resume run ${runId}`));
      }
    });
  }
}

async function pausedRuns(runs: Runs): Promise<RunSummary[]> {
  const paused: RunSummary[] = [];
  let cursor: string | undefined;
  do {
    const page = await runs.list({ states: ["paused"], ...(cursor !== undefined && { cursor }) });
    paused.push(...page.runs);
    cursor = page.cursor;
  } while (cursor !== undefined);
  return paused;
}

function actorsWithSecrets(target: Target): string[] {
  const files = listIfThere(webhookPaths(target).actors).filter((name) => name.endsWith(".json"));
  return files.map((name) => basename(name, ".json"));
}
