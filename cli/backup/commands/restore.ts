/**
 * `cotal restore`: recreates a space from a backup. It verifies the files, generates new keys, writes the data,
 * verifies it by reading it back, hands the space to its services, and runs the doctor's checks.
 *
 * Invariant: the space is not served until its data is verified. A run interrupted before then starts over.
 */
import { randomBytes } from "node:crypto";
import { mkdirSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import type { Command } from "commander";
import { z } from "zod";
import { openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { readManifest, verifyFolder } from "../folder.ts";
import type { Manifest } from "../../../shared/backup/format.ts";
import { type RestoreReport, restoreSpace } from "../restore-space.ts";
import { CotalError, ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { readCredsFile } from "../../../shared/identity/keys/creds.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { assertNoCaseVariant } from "../../../shared/identity/keys/space-case.ts";
import { withBroker } from "../../../launcher/broker/broker-only.ts";
import { takeLock } from "../../../launcher/stack/lock.ts";
import { runningStack } from "../../../shared/local/stack-record.ts";
import { recordRestoredSpace } from "../../../shared/local/project-spaces.ts";
import {
  DEFAULT_PORT,
  launcherPaths,
  readSavedSettings,
  writeSavedSettings,
} from "../../../shared/local/state-folder.ts";
import { TrustCommand, runTrust } from "../../../launcher/processes/trust-program.ts";
import { diagnose } from "../../spaces/doctor/diagnosis.ts";
import { Exit, UsageError, collectList, wholeNumber } from "../../core/exit.ts";
import { printFinding } from "../../spaces/doctor/findings.ts";
import { type CallerTokens, chooseCallerTokens } from "../caller-tokens.ts";
import { backupConnectOptions } from "../connection.ts";
import { printCallerTokens } from "../token-report.ts";
import type { Output } from "../../core/output/output.ts";
import { type Invocation, handle } from "../../program.ts";
import { startLocalGateway, waitForSpace } from "../../core/connection/wait-for-space.ts";
import { type Target, resolveTarget, stateOf } from "../../core/connection/target.ts";
import { table } from "../../core/output/text.ts";
import { provideBroker } from "../../spaces/provide-broker.ts";
import { examples } from "../../core/output/help.ts";
import { DATA_FORMAT } from "../../../shared/daemon/migrations/versions.ts";
import { assertBackupNotNewer } from "../migrations/data-versions.ts";

type RestoreOptions = {
  readonly port?: number;
  readonly replicas?: 1 | 3;
  readonly wait: boolean;
  readonly keepCallerTokens?: boolean;
  readonly exceptCallers?: readonly string[];
};

/** `callerTokens` is present with `--keep-caller-tokens`. */
type Backup = { readonly folder: string; readonly manifest: Manifest; readonly callerTokens: CallerTokens | undefined };

export function registerRestore(program: Command): void {
  const command = program
    .command("restore <folder>")
    .description("Restore a space from a backup. The broker must not already have a space of that name.")
    .addHelpText("after", examples("restore ./main-backup --state ./new-state"))
    .option(
      "--port <n>",
      "broker port, if no broker is running in the state directory",
      wholeNumber("--port", 1, 65_535),
    )
    .option("--replicas <n>", "stream replicas, 1 or 3 (default: as in the backup)", parseReplicas)
    .option("--keep-caller-tokens", "keep the tokens of A2A-only callers, even those revoked after the backup")
    .option("--except-callers <actors>", "with --keep-caller-tokens, end these callers' tokens", collectList)
    .option("--no-wait", "do not wait for the services to open the space");
  handle<RestoreOptions>(command, restore);
}

async function restore(invocation: Invocation<RestoreOptions>, path = ""): Promise<Exit> {
  const { options, out } = invocation;
  const folder = resolve(path);
  const manifest = readManifest(folder);
  assertBackupNotNewer(manifest);
  if (options.space !== undefined && options.space !== manifest.space) {
    throw new UsageError(`the backup is of space ${manifest.space}, but --space is ${options.space}`, {
      next: "remove --space; a restore cannot rename a space",
    });
  }
  const { keepCallerTokens = false, exceptCallers: except = [] } = options;
  if (except.length > 0 && !keepCallerTokens) throw new UsageError("--except-callers needs --keep-caller-tokens");
  const state = stateOf(options);
  assertCompatibleMode(state, manifest);
  out.note("Verifying the backup.");
  await verifyFolder(folder);
  const callerTokens = keepCallerTokens
    ? await chooseCallerTokens(folder, manifest, { except, now: Date.now() })
    : undefined;
  const backup: Backup = { folder, manifest, callerTokens };
  const target = { ...resolveTarget(options), space: manifest.space };
  assertNoCaseVariant(state, manifest.space);
  mkdirSync(trustPaths(state).spaces, { recursive: true, mode: 0o700 });
  const lock = await takeLock(trustPaths(state).spaces, launcherPaths(state).restoreLock);
  if (lock === undefined) throw restoreInProgress(state);
  try {
    // The backup may have published services.
    await startLocalGateway(state);
    if (options.server === undefined) recordRestoredSpace(state, manifest.space, ".");
    if (options.server !== undefined || runningStack(state) !== undefined) {
      printReport(out, backup, await restoreData(invocation, target.server, backup));
      if (!options.wait) return Exit.Done;
      return await checkRestoredSpace(out, { ...target, auth: manifest.auth }, options.server === undefined);
    }
    const port = options.port ?? readSavedSettings(state)?.port ?? DEFAULT_PORT;
    await provideBroker(out);
    const result = await withBroker(state, port, (server) => restoreData(invocation, server, backup));
    // The directory's other spaces keep their format, so that `cotal up` backs them up before it migrates them.
    writeSavedSettings(state, { v: 1, auth: manifest.auth, format: DATA_FORMAT, ...readSavedSettings(state), port });
    printReport(out, backup, result);
    out.note(`Start the space with cotal up --space ${manifest.space} --state ${state}, then run cotal doctor.`);
    return Exit.Done;
  } finally {
    await lock.release();
  }
}

const TrustResult = z.union([
  z.looseObject({ phase: z.literal("proved") }),
  z.looseObject({ phase: z.literal("writing"), creds: z.string(), owner: z.string() }),
]);

/**
 * Writes and verifies the data, then gives the services their keys. If an interrupted run has already verified the data
 * (phase `proved`), only the last step runs and the result is `undefined`.
 */
async function restoreData(
  { options, out }: Invocation<RestoreOptions>,
  server: string,
  { folder, manifest, callerTokens }: Backup,
): Promise<RestoreReport | undefined> {
  const { space, auth, digest } = manifest;
  const trustArgs = { state: stateOf(options), space, server, auth };
  const trustResult = TrustResult.parse(await runTrust(TrustCommand.Restore, { ...trustArgs, folder, digest }));
  let result: RestoreReport | undefined;
  if (trustResult.phase === "writing") {
    const credential = readCredsFile(trustResult.creds);
    rmSync(trustResult.creds);
    const connection = await openConnection(backupConnectOptions(server, credential, { kind: "bounded", attempts: 3 }));
    try {
      result = await restoreSpace({
        nc: connection.nc,
        folder,
        manifest,
        systemOwner: trustResult.owner,
        replicas: options.replicas ?? manifest.replicas,
        callerTokens,
        random: randomBytes,
        now: Date.now,
        onStep: (step, count) => out.note(`${step}: ${count}`),
      });
    } finally {
      await connection.close();
    }
  }
  await runTrust(TrustCommand.Restored, trustArgs);
  return result;
}

function parseReplicas(text: string): 1 | 3 {
  const replicas = wholeNumber("--replicas", 1, 3)(text);
  if (replicas === 1 || replicas === 3) return replicas;
  throw new UsageError("--replicas must be 1 or 3");
}

/** A state directory's auth mode is fixed. Only `user` mode can also host spaces of another mode. */
function assertCompatibleMode(state: string, { auth }: Manifest): void {
  const existing = readSavedSettings(state)?.auth;
  if (existing === undefined || existing === auth || existing === "user") return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `${state} uses auth mode ${existing}, but the backup uses ${auth}`,
    "choose a new state directory with --state DIR",
  );
}

function restoreInProgress(state: string): CotalError {
  return notExecuted(ErrorCode.AlreadyExists, `another restore is running in ${state}`, "wait for it to finish");
}

/** Waits for the services to open the space, then runs the doctor's checks. */
async function checkRestoredSpace(out: Output, target: Target, local: boolean): Promise<Exit> {
  await waitForSpace(target).catch((thrown: unknown) => {
    throw notYetServed(target.space, thrown);
  });
  const { findings } = await diagnose(target, local);
  for (const finding of findings) printFinding(out, finding);
  return findings.length === 0 ? Exit.Done : Exit.Findings;
}

function notYetServed(space: string, thrown: unknown): CotalError {
  const { code, message } = toCotalError(thrown);
  return new CotalError(
    code,
    `${space} was restored and verified, but its services cannot be reached from here: ${message}`,
    {
      next: "do not restore again; start the services, then run cotal doctor on the auth service's machine",
    },
  );
}

function printReport(out: Output, { manifest, callerTokens }: Backup, result: RestoreReport | undefined): void {
  const { space, auth, digest } = manifest;
  const takenAt = new Date(manifest.ended).toISOString();
  const { messages = {}, ...counts } = result ?? {};
  const rows = Object.entries({ ...messages, ...counts }).map(([name, count]): [string, string] => [
    COUNT_LABELS[name] ?? name,
    String(count),
  ]);
  out.item(
    { kind: "restored", space, digest, takenAt, ...result },
    ...table([["restored", space], ["as of", takenAt], ...rows]),
  );
  out.note(
    `Old credentials no longer work. ${auth === "user" ? "Users must sign in again, and managed agents need new secrets." : "Mint each agent again; the first mint under its name keeps its inbox."}`,
    "Repeat any revocations made after the backup, and assign endpoint names again.",
  );
  if (callerTokens === undefined) return;
  if (result !== undefined)
    return printCallerTokens(out, {
      kind: "caller-tokens",
      space,
      takenAt,
      kept: callerTokens.kept,
      ended: callerTokens.ended,
    });
  const message = "an interrupted restore had already written the data, so its options decided which tokens are kept";
  out.notice({ kind: "warning", message }, `Warning: ${message}.`);
}

const COUNT_LABELS: Readonly<Record<string, string>> = {
  copiesLeft: "copies skipped",
  reserved: "lifecycles retired",
  enrolled: "actors re-enrolled",
};
