/** `cotal backup`: writes a running space's restorable state to a directory. */
import { rmSync } from "node:fs";
import { resolve } from "node:path";
import type { Command } from "commander";
import { z } from "zod";
import { openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { beginFolder, discardFolder } from "../folder.ts";
import type { Manifest } from "../../../shared/backup/format.ts";
import { backUp } from "../read-space.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { spaceToken } from "../../../shared/core/contract/subjects.ts";
import { readCredsFile } from "../../../shared/identity/keys/creds.ts";
import { TrustCommand, runTrust } from "../../../launcher/processes/trust-program.ts";
import { argument } from "../../core/exit.ts";
import { assertSpaceExists } from "../../core/connection/operator.ts";
import { type Invocation, handle } from "../../program.ts";
import { withConnectAdvice } from "../../core/connection/connect.ts";
import { backupConnectOptions } from "../connection.ts";
import { plural, table } from "../../core/output/text.ts";
import { examples } from "../../core/output/help.ts";

export function registerBackup(program: Command): void {
  const command = program
    .command("backup <space> <folder>")
    .description("Back up a space to a new directory while it keeps running.")
    .addHelpText("after", examples("backup main ./main-backup"));
  handle(command, backup);
}

const TrustResult = z.looseObject({ creds: z.string() });

async function backup({ out, target: getTarget }: Invocation<object>, name = "", path = ""): Promise<void> {
  const target = { ...getTarget(), space: argument(() => spaceToken(name)) };
  if (target.auth === "open") {
    throw new CotalError(ErrorCode.FailedPrecondition, "cannot back up an open space", {
      outcome: Outcome.NotExecuted,
      next: `stop it with cotal down and copy ${target.state} instead`,
    });
  }
  assertSpaceExists(target);
  const folder = resolve(path);
  beginFolder(folder);
  let manifest: Manifest;
  try {
    // The trust program copies the secret from which owner tokens are derived to the folder, and returns the path of a
    // single-use credentials file.
    const { creds } = TrustResult.parse(
      await runTrust(TrustCommand.Backup, { state: target.state, space: target.space, folder }),
    );
    const credential = readCredsFile(creds);
    rmSync(creds);
    const connectOptions = backupConnectOptions(target.server, credential, { kind: "endless" });
    const connection = await withConnectAdvice(target, () => openConnection(connectOptions));
    try {
      const { nc, version } = connection;
      const onPart = (part: string, lines: number): void => out.note(`${part}: ${lines}`);
      manifest = await backUp({ nc, space: target.space, folder, brokerVersion: version, now: Date.now, onPart });
    } finally {
      await connection.close();
    }
  } catch (thrown) {
    discardFolder(folder);
    throw thrown;
  }
  const { stores, digest, began, ended } = manifest;
  const messages = Object.fromEntries(Object.entries(stores).map(([part, store]) => [part, store.messages]));
  out.item(
    { kind: "backup", space: target.space, folder, digest, messages, ms: ended - began },
    ...table([
      ["backup of", target.space],
      ["folder", folder],
      ...Object.entries(messages).map(([part, count]): [string, string] => [part, plural(count, "message")]),
      ["digest", digest],
    ]),
  );
  out.note("Keep this backup private: it contains every message and the secret that owner tokens are derived from.");
}
