/** `cotal persona`: lists the personas that can be spawned, and stores your own in the space. */
import type { Command } from "commander";
import { MAX_PERSONA_BYTES, parsePersona } from "../../../shared/agents/files/persona-file.ts";
import { readTextFile } from "../../../shared/core/text-file.ts";
import type { PersonaInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { reportUnreachable, withAgents } from "../connect.ts";
import type { Exit } from "../../core/exit.ts";
import { indented, oneLine, tableWithHeader } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";

const HEADER = ["name", "agent", "role", "source", "description"];

export function registerPersona(program: Command): void {
  const group = program.command("persona").description("List, show, add or remove personas.");
  handle(group.command("list", { isDefault: true }).description("List the personas that you can spawn."), list);
  handle(group.command("show <name>").description("Print a persona's summary and instructions."), list);
  handle(group.command("add <file>").description("Store a persona file in the space, for your own use."), add);
  handle(group.command("remove <name>").description("Remove a persona that you added."), remove);
}

async function list(invocation: Invocation<object>, name?: string): Promise<Exit> {
  const { out } = invocation;
  const { personas, unreachable } = await withAgents(invocation, (agents) => agents.personas(name));
  if (personas.length + unreachable.length === 0) {
    if (name !== undefined) throw noPersonaError(name);
    out.lines("There are no personas. Create some with cotal init.");
  }
  out.lines(...tableWithHeader(HEADER, personas.map(rowOf)));
  for (const persona of personas) {
    out.item(
      { kind: "persona", ...persona },
      ...(persona.instructions ? ["", indented(`  ${persona.instructions}`, 2)] : []),
    );
    const findings = persona.checks?.flatMap((check) => check.findings) ?? [];
    const ofFallbacks = findings
      .filter(({ about }) => about === "fallback")
      .map(({ message }) => `${persona.name}: ${message}`);
    out.note(...[...persona.warnings, ...new Set(ofFallbacks)].map((warning) => `Warning: ${oneLine(warning)}`));
  }
  return reportUnreachable(out, unreachable);
}

function rowOf({ name, agent = "-", role = "-", source, description = "", problem }: PersonaInfo): string[] {
  return [name, agent, role, source, problem === undefined ? description : `invalid: ${problem}`].map(oneLine);
}

async function add(invocation: Invocation<object>, file = ""): Promise<void> {
  const { out } = invocation;
  const text = readTextFile(file, MAX_PERSONA_BYTES);
  const { name } = parsePersona(text, file).persona;
  const result = await withAgents(invocation, (agents) => agents.definePersona(name, text));
  out.note(...result.warnings.map((warning) => `Warning: ${oneLine(warning)}`));
  out.item({ kind: "persona-added", name, ...result }, result.changed ? `Stored ${name}.` : `${name} is unchanged.`);
}

async function remove(invocation: Invocation<object>, name = ""): Promise<void> {
  const { changed } = await withAgents(invocation, (agents) => agents.removePersona(name));
  if (!changed) throw noPersonaError(name);
  invocation.out.item({ kind: "persona-removed", name }, `Removed ${name}.`);
}

const noPersonaError = (name: string): CotalError =>
  notExecuted(ErrorCode.NotFound, `no persona is named ${name}`, "list them with cotal persona list");
