/**
 * `issued.json` lists the credentials that the trust program minted. Every credential needs a ledger row (§13.1), but
 * the trust program does not write the ledger, so a daemon adds the rows before it serves the space: the auth service
 * in a space with sign-in, and otherwise the provisioner.
 */
import { z } from "zod";
import { type KeyFolder, LedgerFile } from "./daemon-folder.ts";

export const IssuedList = z.array(
  z.strictObject({
    owner: z.string(),
    actor: z.string(),
    uid: z.string(),
    /** The user's public nkey. */
    credentialId: z.string(),
    /** Unix seconds. */
    expires: z.number(),
    /** Whether the identity gets a read list. False for a daemon. */
    reads: z.boolean().optional(),
  }),
);
export type IssuedList = z.infer<typeof IssuedList>;

/** Reads the current list. The trust program may add to it while the space is running. */
export function readIssuedList(folder: KeyFolder): IssuedList {
  return folder.readOptional(LedgerFile.Issued, (text) => IssuedList.parse(JSON.parse(text))).flat();
}
