/** The files of a deployment's backup, and the manifest that completes it. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import gt from "semver/functions/gt.js";
import valid from "semver/functions/valid.js";
import { z } from "zod";
import packageManifest from "../../../package.json" with { type: "json" };
import { damagedBackup } from "../../../shared/backup/format.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { listIfThere, readIfThere } from "../../../shared/core/files.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import { MANIFEST, digestOf, flush } from "./live/archives.ts";

export { MANIFEST };
/** Besides these, deploy/backup writes `SERVICE.tar` with the volumes of each manager. */
export const ARCHIVES = { spaces: "spaces.tar", webhooks: "webhooks.tar", host: "host.tar" } as const;

/** In the container of `spaces`. deploy/common.sh gives `scratch` a temporary volume. */
export const VOLUMES = { state: "/state", desk: "/desk", keys: "/keys", scratch: "/scratch" } as const;

const Manifest = z.object({
  version: z.string().refine((text) => valid(text) !== null),
  takenAt: z.iso.datetime(),
  /** The checkout's path on the host. */
  checkout: z.string(),
  /** `isAdded` marks a space of deploy/add-space. */
  spaces: z.array(z.object({ name: z.string(), isAdded: z.boolean() })),
  /** Each archive's SHA-256 digest, by its name. */
  archives: z.record(z.string(), z.string()),
});
export type Manifest = z.infer<typeof Manifest>;

const archivesIn = (folder: string): string[] => listIfThere(folder).filter((name) => name.endsWith(".tar"));

/** Writes the manifest once every archive is on disk. */
export async function seal(folder: string, contents: Pick<Manifest, "checkout" | "spaces">): Promise<Manifest> {
  const archives: Record<string, string> = {};
  for (const name of archivesIn(folder)) {
    await flush(join(folder, name));
    archives[name] = await digestOf(join(folder, name));
  }
  const manifest = { version: packageManifest.version, takenAt: new Date().toISOString(), ...contents, archives };
  writePrivateInSharedFolder(join(folder, MANIFEST), `${JSON.stringify(manifest, undefined, 2)}\n`);
  await flush(folder);
  return manifest;
}

export function readManifest(folder: string): Manifest {
  const text = readIfThere(join(folder, MANIFEST));
  if (text === undefined) throw damagedBackup(`it has no ${MANIFEST}, so deploy/backup did not complete it`);
  const manifest = Manifest.safeParse(parseJson(text)).data;
  if (manifest === undefined) throw damagedBackup(`${MANIFEST} is invalid`);
  if (gt(manifest.version, packageManifest.version))
    throw damagedBackup(`it is from Cotal ${manifest.version}, and this checkout has ${packageManifest.version}`);
  return manifest;
}

export async function verify(folder: string): Promise<Manifest> {
  const manifest = readManifest(folder);
  for (const name of new Set([...Object.keys(manifest.archives), ...archivesIn(folder)])) {
    const path = join(folder, name);
    if (!existsSync(path)) throw damagedBackup(`${name} is missing`);
    if ((await digestOf(path)) !== manifest.archives[name]) throw damagedBackup(`${name} does not match ${MANIFEST}`);
  }
  return manifest;
}
