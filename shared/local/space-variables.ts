/**
 * The environment variables of each local space. One manager process serves every project, and each project has its own
 * provider and keys. So the command that starts a space stores its shell's variables in `run/variables-SPACE.json`.
 *
 * Invariant: no value can be read from the disk. They are encrypted to a key that only the running launcher and its manager
 * have. After `cotal down`, only their digests are of use, which show whether the next launcher has the same values.
 */
import { join } from "node:path";
import { z } from "zod";
import { parseJson } from "../core/contract/json.ts";
import { readIfThere } from "../core/files.ts";
import { type CurveKey, newCurveKey } from "../core/keys/xkey.ts";
import { writePrivate } from "../identity/keys/folder.ts";
import { VariableDigests, digestVariables } from "./manager-start.ts";
import { launcherPaths } from "./state-folder.ts";

const Variables = z.record(z.string(), z.string());

/** `recipient` and `sender` are public keys. */
const StoredVariables = VariableDigests.extend({ recipient: z.string(), sender: z.string(), sealed: z.base64() });
export type StoredVariables = z.infer<typeof StoredVariables>;

export const variablesFile = (state: string, space: string): string =>
  join(launcherPaths(state).run, `variables-${space}.json`);

export const readStoredVariables = (file: string): StoredVariables | undefined =>
  StoredVariables.safeParse(parseJson(readIfThere(file) ?? "")).data;

/** Gives the space this process's variables. `recipient` is the running launcher's `variablesKey`. */
export function storeVariables(state: string, space: string, recipient: string): void {
  // These two configure the command, and not the agents.
  const isForAgents = (name: string): boolean => !name.startsWith("COTAL_") && name !== "NODE_OPTIONS";
  const variables = Object.fromEntries(Object.entries(process.env).filter(([name]) => isForAgents(name)));
  const sender = newCurveKey();
  const sealed = Buffer.from(sender.seal(recipient, Buffer.from(JSON.stringify(variables)))).toString("base64");
  const stored: StoredVariables = { ...digestVariables(variables), recipient, sender: sender.publicKey, sealed };
  writePrivate(variablesFile(state, space), JSON.stringify(stored));
}

/** Returns `undefined` if they were encrypted for an earlier launcher. */
export function openVariables({ sender, sealed }: StoredVariables, key: CurveKey): Record<string, string> | undefined {
  const plain = key.open(sender, Buffer.from(sealed, "base64"));
  return plain && Variables.parse(parseJson(plain));
}
