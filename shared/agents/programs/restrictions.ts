/** Refuses a persona that restricts its agent in a way that its program would not obey. */
import { endpointCapabilities } from "../../endpoints/contract/wire/capabilities.ts";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import type { Persona, PresetName } from "../files/persona.ts";
import { restrictingRules } from "../files/permission-rules.ts";
import { coversServer } from "../files/rules/mcp-tools.ts";
import { ruleMistake } from "../files/rules/problems.ts";
import { isToolName } from "../files/subagent-fields.ts";
import { PRESETS } from "./presets.ts";
import type { AgentSetup, Unenforced } from "./presets/preset.ts";

export function assertEnforceable(name: PresetName, setup: AgentSetup): void {
  const { persona } = setup;
  const found =
    unenforcedList(name, persona) ??
    unenforcedRule(name, persona) ??
    unenforcedPermissions(name, persona) ??
    PRESETS[name].unenforced?.(setup);
  if (found !== undefined)
    throw notExecuted(ErrorCode.FailedPrecondition, `cannot start ${persona.name}: ${found.problem}`, found.next);
}

function unenforcedList(name: PresetName, persona: Persona): Unenforced | undefined {
  for (const field of ["tools", "disallowedTools"] as const) {
    const list = persona[field];
    if (list === undefined || (field === "disallowedTools" && list.length === 0)) continue;
    if (PRESETS[name].passes?.includes("tools") !== true) {
      const problem = `agent: ${name} would not obey its ${field}`;
      return { problem, next: `replace ${field} with permissionRules, or use agent: claude` };
    }
    if (!list.every(isToolName))
      return { problem: `its ${field} is not a list of tools`, next: "list them, as in [Read, Grep]" };
  }
  return undefined;
}

function unenforcedRule(name: PresetName, persona: Persona): Unenforced | undefined {
  const { driver } = PRESETS[name];
  const servers = driver === "a2a" || driver === "program" ? [] : Object.keys(persona.mcpServers ?? {});
  // A model agent's rules name a service as a server, and its commands as tools.
  if (driver === "model")
    servers.push(...endpointCapabilities(persona.capabilities ?? []).map(({ endpoint }) => endpoint));
  for (const rule of restrictingRules(persona)) {
    const { server } = rule;
    const which = `its rule ${JSON.stringify(rule)}`;
    const mistake = ruleMistake(rule);
    if (mistake !== undefined) return { problem: `${which} would not match as intended`, next: mistake };
    if (server !== undefined && !servers.some((each) => coversServer(server, each))) {
      const problem = `${which} names no server that Cotal starts for it`;
      return { problem, next: "correct the name, or move the server from the program's settings to mcpServers" };
    }
  }
  return undefined;
}

/** Cotal itself holds the calls to the persona's MCP servers, so rules for those need nothing from the program. */
function unenforcedPermissions(name: PresetName, persona: Persona): Unenforced | undefined {
  if (PRESETS[name].asks !== undefined || persona.programAsks === true) return undefined;
  const rule = restrictingRules(persona).find(({ server }) => server === undefined);
  if (persona.permissions !== "deny" && rule === undefined) return undefined;
  const setting = rule === undefined ? "permissions: deny" : `the rule ${JSON.stringify(rule)}`;
  const forTool = rule?.command === undefined ? "" : "for an MCP tool, write {server: NAME, tool: NAME}; otherwise ";
  return {
    problem: `Cotal cannot make agent: ${name} ask for permission, so ${setting} would not be enforced`,
    next: `${forTool}remove it, or add programAsks: true if the program asks by itself`,
  };
}
