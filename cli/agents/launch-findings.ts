/** Checks personas in this shell's environment, and prints what such checks find. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import type { FindPersona } from "../../shared/agents/programs/fallback.ts";
import { type LaunchFinding, checkPersona, groupFindings } from "../../shared/agents/programs/launch-check.ts";
import { readPersonaFile } from "../../shared/agents/files/persona-file.ts";
import { PERSONA_FOLDER } from "../../shared/agents/files/team-file.ts";
import { type Persona, defaultAgentName } from "../../shared/agents/files/persona.ts";
import { ROLE_TOKEN } from "../../shared/core/contract/grammar.ts";
import type { Output } from "../core/output/output.ts";
import { oneLine } from "../core/output/text.ts";

/** `folder` is where a relative `cwd` starts. A fallback is one of `personas`, or in that folder's persona directory. */
export function checkInThisShell(personas: readonly Persona[], folder: string): LaunchFinding[] {
  // Each listing of `process.env` calls the system once for every variable.
  const env = { ...process.env };
  const find: FindPersona = (name) => {
    const file = join(folder, PERSONA_FOLDER, `${name}.md`);
    const isFile = ROLE_TOKEN.test(name) && existsSync(file);
    const persona =
      personas.find((other) => other.name === name) ?? (isFile ? readPersonaFile(file).persona : undefined);
    return persona && { persona, source: "file" };
  };
  return groupFindings(
    personas.map((persona) => [
      defaultAgentName(persona.name),
      checkPersona(
        persona,
        () => resolve(folder, persona.cwd ?? "."),
        { env },
        { name: persona.name, source: "file", find },
      ).findings,
    ]),
  );
}

export function printLaunchFindings(out: Output, findings: readonly LaunchFinding[]): void {
  for (const { level, about, message, next } of findings) {
    const [kind, label] = level === "note" ? ["notice", "Note"] : ["warning", "Warning"];
    out.notice({ kind, about, message, next }, `${label}: ${oneLine(message)}\n  next: ${oneLine(next)}`);
  }
}
