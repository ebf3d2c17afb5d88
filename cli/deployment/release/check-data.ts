/** The step that stops a rollback while the deployment uses a feature that the previous release lacks. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { z } from "zod";
import { TrustCommand, runTrust } from "../../../launcher/processes/trust-program.ts";
import { openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { type Credential, readCredsFile } from "../../../shared/identity/keys/creds.ts";
import { knownSpaces } from "../../../shared/local/state-folder.ts";
import { backupConnectOptions } from "../../backup/connection.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";
import { VOLUMES } from "../backup/manifest.ts";
import type { Checkout } from "../checkout.ts";
import { readProject } from "../docker-facts.ts";
import { becomeContainerUser } from "../programs.ts";
import { refusal } from "./actions.ts";
import { DATA_FEATURES, personaFeaturesIn, rowReader } from "./data-features.ts";

/** `state` has the keys, and `operatorState` the triggers and publications. */
type Space = {
  readonly state: string;
  readonly operatorState: string;
  readonly server: string;
  readonly space: string;
};

/** A backup's credential reads everything that is needed, without any daemon. */
async function readerCredential({ state, space }: Space): Promise<Credential> {
  const folder = mkdtempSync(join(tmpdir(), "cotal-check-"));
  try {
    const { creds } = z
      .object({ creds: z.string() })
      .parse(await runTrust(TrustCommand.Backup, { state, space, folder }));
    const credential = readCredsFile(creds);
    rmSync(creds);
    return credential;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

export async function findUses(target: Space, features: readonly string[]): Promise<string[]> {
  const options = backupConnectOptions(target.server, await readerCredential(target), { kind: "endless" });
  const connection = await openConnection(options);
  try {
    const { space, operatorState } = target;
    const data = { read: rowReader(connection.nc, space), files: { state: operatorState, space } };
    const uses: string[] = [];
    for (const feature of features) {
      const find = DATA_FEATURES[feature];
      if (find === undefined) throw new Error(`the image's label has an unknown feature, ${feature}`);
      for await (const use of find(data)) uses.push(use);
    }
    return uses;
  } finally {
    await connection.close();
  }
}

function usesInPersonaFiles(checkout: Checkout, out: Output): string[] {
  const mounts = Object.values(readProject(checkout, "project.json").services).flatMap(({ volumes }) => volumes);
  const folders = new Set<string>();
  const unchecked = new Set(["of remote managers"]);
  for (const { type, source = "" } of mounts.filter(({ target }) => `${target}/`.startsWith("/personas/"))) {
    const folder = type === "bind" ? checkout.fromHostPath(source) : undefined;
    if (folder === undefined) unchecked.add(`in ${oneLine(source)}`);
    else folders.add(folder);
  }
  out.lines(
    `Not checked: the persona files ${[...unchecked].join(", and ")}. Search them for conversations: per-thread and agent: a2a.`,
  );
  const files = [...folders].flatMap((folder) => checkout.filesAt(folder));
  return files
    .filter((file) => file.endsWith(".md"))
    .flatMap((file) => personaFeaturesIn(checkout.read(file) ?? "", file));
}

export async function checkData(checkout: Checkout, features: readonly string[], out: Output): Promise<void> {
  const uses = features.includes("conversations") ? usesInPersonaFiles(checkout, out) : [];
  becomeContainerUser();
  const server = process.env["COTAL_SERVERS"] ?? "";
  for (const space of knownSpaces(VOLUMES.state)) {
    const found = await findUses({ state: VOLUMES.state, operatorState: VOLUMES.desk, server, space }, features);
    uses.push(...found.map((use) => `Space ${space}: ${use}`));
  }
  if (uses.length === 0) return;
  out.lines(...uses.map((use) => `  ${oneLine(use)}`));
  throw refusal("the previous release cannot use the data above", "deal with each line, and try again");
}
