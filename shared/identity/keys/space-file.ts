/** Formats of `space.json`, which gives a daemon the space's accounts and auth mode. */
import { join } from "node:path";
import { z } from "zod";
import { AuthMode } from "../../core/contract/space-settings.ts";
import { ProvisionerFile, readTrustJson, trustPaths } from "./folder.ts";

/** The format for every daemon except the provisioner (`SpaceFile`) and the auth service (`AuthSpaceFile`). */
export const DaemonSpaceFile = z.strictObject({
  v: z.literal(1),
  space: z.string(),
  mode: AuthMode.exclude(["open"]),
  /** Public identity keys of the three accounts. */
  front: z.string(),
  store: z.string(),
  auth: z.string(),
});
export type DaemonSpaceFile = z.infer<typeof DaemonSpaceFile>;

/** The provisioner's format. */
export const SpaceFile = z.strictObject({
  v: z.literal(1),
  /** Public identity keys of these two accounts. Unlike in `DaemonSpaceFile`, `auth` is the auth mode. */
  front: z.string(),
  store: z.string(),
  auth: AuthMode.exclude(["open"]),
});
export type SpaceFile = z.infer<typeof SpaceFile>;

/** Returns the auth mode that a space was created with, or `undefined` if it does not exist. */
export function storedAuthMode(state: string, space: string): SpaceFile["auth"] | undefined {
  return readTrustJson(join(trustPaths(state).provisioner(space), ProvisionerFile.Space), SpaceFile)?.auth;
}
