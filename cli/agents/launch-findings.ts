/** Checks personas in this shell's environment, and prints what such checks find. */
import { resolve } from "node:path";
import { type LaunchFinding, checkPersona, groupFindings } from "../../services/manager/personas/launch-check.ts";
import { type Persona, defaultAgentName } from "../../shared/agents/files/persona.ts";
import type { Output } from "../core/output/output.ts";
import { oneLine } from "../core/output/text.ts";

/** `folder` is where a relative `cwd` starts. */
export function checkInThisShell(personas: readonly Persona[], folder: string): LaunchFinding[] {
  return groupFindings(
    personas.map((persona) => [
      defaultAgentName(persona.name),
      checkPersona(persona, () => resolve(folder, persona.cwd ?? "."), { env: process.env }).findings,
    ]),
  );
}

export function printLaunchFindings(out: Output, findings: readonly LaunchFinding[]): void {
  for (const { level, about, message, next } of findings) {
    const [kind, label] = level === "note" ? ["notice", "Note"] : ["warning", "Warning"];
    out.notice({ kind, about, message, next }, `${label}: ${oneLine(message)}\n  next: ${oneLine(next)}`);
  }
}
