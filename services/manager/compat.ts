/** Handles the agents that a manager of an earlier release created. */
import { execFileSync } from "node:child_process";
import { lstatSync } from "node:fs";
import type { Persona } from "../../shared/agents/files/persona.ts";

/** A manager of 0.2.0 or earlier keeps the field `sandbox` as text, and has not wrapped the command. */
export const wasSandboxIgnored = ({ metadata }: Pick<Persona, "metadata">): boolean =>
  !/^(?:false|no|off)$/i.test(metadata["sandbox"] ?? "false");

/** Releases up to 0.5.0 gave a task's agent the slot's own id. `chown` changes the directory itself last. */
export function takeOverEarlierHome(home: string, slot: number, uid: number): void {
  if (lstatSync(home, { throwIfNoEntry: false })?.uid === slot)
    execFileSync("chown", ["-hR", `--from=${slot}`, String(uid), home]);
}
