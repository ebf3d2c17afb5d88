/**
 * Each daemon's key folder has a `space.json` with the space's accounts. There are three formats, and the field `auth`
 * differs between them: in the provisioner's it is the auth mode, and in the others the auth account's public key.
 * The auth service's format is `AuthSpaceFile` in `auth-folder.ts`.
 */
import { join } from "node:path";
import { z } from "zod";
import { AuthMode } from "../../core/contract/space-settings.ts";
import { ProvisionerFile, readTrustJson, trustPaths } from "./folder.ts";

/** An open space has no key folders, so it has none of these files. */
const KeyedAuthMode = AuthMode.exclude(["open"]);
export type KeyedAuthMode = z.infer<typeof KeyedAuthMode>;

/** For every daemon except the provisioner and the auth service. */
export const DaemonSpaceFile = z.strictObject({
  v: z.literal(1),
  space: z.string(),
  mode: KeyedAuthMode,
  /** Public identity keys of the three accounts. */
  front: z.string(),
  store: z.string(),
  auth: z.string(),
});
export type DaemonSpaceFile = z.infer<typeof DaemonSpaceFile>;

export const ProvisionerSpaceFile = z.strictObject({
  v: z.literal(1),
  /** Public identity keys of the front and store accounts. */
  front: z.string(),
  store: z.string(),
  auth: KeyedAuthMode,
});
export type ProvisionerSpaceFile = z.infer<typeof ProvisionerSpaceFile>;

/** Returns the auth mode that a space was created with, or `undefined` if it does not exist. */
export function storedAuthMode(state: string, space: string): KeyedAuthMode | undefined {
  return readTrustJson(join(trustPaths(state).provisioner(space), ProvisionerFile.Space), ProvisionerSpaceFile)?.auth;
}
