/** Reads the backups of earlier releases. test/upgrade/stored-data.long.test.ts restores them. */
import type { Manifest } from "./format.ts";

/** A backup has no file for a feature that came after its release. */
export const predatesFile = ({ files }: Manifest, file: string): boolean => !files.some(({ name }) => name === file);

/** A static credential of 0.5.0 or earlier has no stored grant. */
export const stateWithoutGrant = ({ auth }: Manifest): "active" | "revoked" =>
  auth === "static" ? "active" : "revoked";
