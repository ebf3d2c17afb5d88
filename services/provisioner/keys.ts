/** Loads the provisioner's keys for one space. */
import { type DaemonKeys, readDaemonKeys } from "../../shared/daemon/keys.ts";
import { LedgerFile, keyFolder, parseUid } from "../../shared/identity/keys/daemon-folder.ts";
import { ProvisionerSpaceFile } from "../../shared/identity/keys/space-file.ts";

/** `ledgerUid` is the lifecycle UID of the separate identity under which the provisioner writes the ledger. */
export type ProvisionerKeys = DaemonKeys<ProvisionerSpaceFile> & { readonly ledgerUid: string };

export function readKeys(pattern: string, space: string): ProvisionerKeys {
  const folder = keyFolder("provisioner", pattern, space);
  return { ...readDaemonKeys(folder, ProvisionerSpaceFile), ledgerUid: folder.read(LedgerFile.LedgerUid, parseUid) };
}
