/** Writes the text of a repository's personas and `cotal.yaml`, and finds what their programs need. */
import type { Document } from "yaml";
import { parseForEditing } from "../../../shared/agents/files/yaml-file.ts";
import { parsePersona } from "../../../shared/agents/files/persona-file.ts";
import type { PresetName } from "../../../shared/agents/files/persona.ts";
import { EDIT_OPTION } from "../../../shared/agents/programs/programs.ts";
import { UsageError } from "../../../cli/core/exit.ts";

type Job = "coder" | "reviewer";

const INSTRUCTIONS: Readonly<Record<Job, string>> = {
  coder: "You implement changes in this project. Keep each change small, and summarise what you did.",
  reviewer: "You review changes in this project. Name the file and line of each problem. Do not edit files.",
};
/** The front matter up to its value of `agent`, such as `---\nagent: claude`. */
const AGENT_FIELD = /^(---\r?\n(?:(?!---).*\r?\n)*?agent:).*/;
/** The scripted agent edits files only with this line, and another program would reject the option. */
const SCRIPTED_EDITS = `launchOptions: { ${EDIT_OPTION}: true }`;
const TESTS = ["commands", "test"];

export const personaFile = (folder: string, job: Job): string => `${folder}/${job}.md`;

/** Changes only the program of an existing persona. A new one needs no approvals, because the container confines it. */
export function withAgent(persona: { file: string; job: Job; text: string | undefined }, agent: string): string {
  const { file, job, text } = persona;
  // The coder must not be able to rewrite its reviewer's rules.
  const own = job === "coder" ? "questionTool: true" : "instructionsFrom: base";
  const fields = job === "coder" && agent === "scripted" ? `${agent}\n${SCRIPTED_EDITS}` : agent;
  if (text === undefined) return `---\nagent: ${fields}\npermissions: allow\n${own}\n---\n${INSTRUCTIONS[job]}\n`;
  if (AGENT_FIELD.test(text)) return text.replace(`\n${SCRIPTED_EDITS}`, "").replace(AGENT_FIELD, `$1 ${fields}`);
  throw new UsageError(`--${job} cannot change ${file}, which names no agent`, { next: "edit that file instead" });
}

/** Returns the presets of the personas among these files, other than those that name their own command. */
export function presetsOf(files: Iterable<readonly [string, string]>): PresetName[] {
  const personas = [...files]
    .filter(([file]) => file.endsWith(".md"))
    .map(([, text]) => parsePersona(text, "agent").persona);
  return [...new Set(personas.flatMap(({ agent, command }) => (command === undefined ? (agent ?? []) : [])))];
}

function parseCommands(file: string, text: string): Document {
  const document = parseForEditing(text);
  const [error] = document.errors;
  if (error === undefined) return document;
  throw new UsageError(`${file} is not valid YAML: ${error.message}`, { next: "correct it" });
}

export const declaresTests = (file: string, text: string): boolean => parseCommands(file, text).hasIn(TESTS);

/** Keeps the file's comments and other commands, and the test command's other fields. */
export function withTests(file: string, text: string, script: string): string {
  const document = parseCommands(file, text);
  const command = document.createNode(["sh", "-c", script], { flow: true });
  if (document.hasIn([...TESTS, "command"])) document.setIn([...TESTS, "command"], command);
  else document.setIn(TESTS, document.createNode({ command, repeatable: true }));
  return document.toString();
}
