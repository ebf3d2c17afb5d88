/** The steps of `deploy/restore`, in their order. */
import { basename, join } from "node:path";
import { webhookPaths } from "../../../launcher/stack/notifier.ts";
import { readGrants } from "../../../shared/backup/plan.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { listIfThere } from "../../../shared/core/files.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import type { Runs } from "../../../shared/workflows/client/types.ts";
import type { RunSummary } from "../../../shared/workflows/contract/shapes.ts";
import { CALLERS_FILE, tokensNotInBackup } from "../../backup/caller-tokens.ts";
import { CallerTokensItem, tokenLines, tokenWarningLines } from "../../backup/token-report.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { type Target, resolveTarget } from "../../core/connection/target.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";
import { isUserSpace } from "../../../shared/local/sign-in/sign-in.ts";
import { issueIdentity } from "../../webhooks/identity.ts";
import { CONTAINER_USER, type Checkout, setOwner } from "../checkout.ts";
import { type Project, readProject } from "../docker-facts.ts";
import { renameSettings } from "../migrations/setting-names.ts";
import { becomeContainerUser, runProgram } from "../programs.ts";
import { restoreHostFiles } from "./host-files.ts";
import { recordBackup } from "./live/archives.ts";
import { ARCHIVES, VOLUMES, readManifest, verify } from "./manifest.ts";
import { brokerOptions } from "./save.ts";

/** The error code of a run that a restore has paused. */
const RESTORED = "restored";

export type RestoreOptions = { readonly keepsTokens: boolean };

export async function unpackHostFiles(
  checkout: Checkout,
  folder: string,
  { keepsTokens }: RestoreOptions,
  out: Output,
): Promise<void> {
  const { takenAt, checkout: formerRoot } = await verify(folder);
  if (keepsTokens) await assertHasCallers(folder);
  const aside = `backups/replaced-${new Date().toISOString().replaceAll(/[-:]|\.\d+/g, "")}`;
  const replaced = await restoreHostFiles(checkout, { archive: join(folder, ARCHIVES.host), formerRoot, aside });
  out.lines(`Verified the backup of ${takenAt}, and restored the host's files.`);
  if (replaced.length > 0) out.lines(`These had changed since, and are now in ${aside}: ${replaced.join(", ")}`);
  renameSettings(checkout, out);
}

async function assertHasCallers(folder: string): Promise<void> {
  const files = await runProgram(`list ${ARCHIVES.spaces}`, ["tar", "-tf", join(folder, ARCHIVES.spaces)]);
  if (!files.includes(`/${CALLERS_FILE}\n`)) throw tokensNotInBackup();
}

/** The actors whose directory of `team-secrets` a container mounts. */
export function mountedActors({ services }: Project): string[] {
  const mounts = Object.values(services).flatMap(({ volumes }) => volumes);
  return mounts.flatMap(({ source, volume }) => (source === "team-secrets" && volume?.subpath?.split("/")[0]) || []);
}

/** A container reads its token from a file, which only a new token brings back. */
async function tokenOptions(checkout: Checkout, space: string): Promise<string[]> {
  const mounted = mountedActors(readProject(checkout, "base.json"));
  const { actors } = await readGrants(join(VOLUMES.scratch, space), space);
  const except = mounted.filter((name) => actors.some(({ actor }) => actor === name));
  return ["--keep-caller-tokens", ...except.map((name) => `--except-callers=${name}`)];
}

export async function restoreSpaces(
  checkout: Checkout,
  folder: string,
  { keepsTokens }: RestoreOptions,
  out: Output,
): Promise<void> {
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
    const report = await asUser(
      action,
      "cotal",
      "restore",
      join(VOLUMES.scratch, name),
      ...brokerOptions(),
      ...replicaOptions(),
      ...(keepsTokens ? await tokenOptions(checkout, name) : []),
      "--no-wait",
      "--json",
    );
    if (isAdded) await asUser(action, ...initialise, "add", name);
    out.lines(`Restored the space ${name}.`, ...callerTokenLines(report));
  }
  await extract(ARCHIVES.webhooks, VOLUMES.desk);
  recordBackup(takenAt);
}

/** What the output of `cotal restore --json` says about callers. */
function callerTokenLines(report: string): string[] {
  const items = report.split("\n").map((line) => CallerTokensItem.safeParse(parseJson(line)).data);
  return items.flatMap((item) => (item === undefined ? [] : [...tokenLines(item), ...tokenWarningLines(item)]));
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
