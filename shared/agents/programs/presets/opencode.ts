/** OpenCode. An agent that must ask ignores the repository's settings, which can approve tools and load plugins. */
import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { parseJson } from "../../../core/contract/json.ts";
import { readLimitsIn } from "../../sandbox/read-limits.ts";
import { configPath } from "../environment.ts";
import { stopReportingPlugin } from "./model-stops.ts";
import {
  NO_OWN_INSTRUCTIONS,
  type OwnInstructions,
  type AgentSetup,
  type Preset,
  type Environment,
  askedTools,
  at,
  mustAsk,
  readVendorSettings,
  projectDirectories,
  usesBaseInstructions,
} from "./preset.ts";

type OwnConfig = { model?: string; instructions?: string[]; plugin?: unknown[] };

const ASKED = { always: ["edit", "bash", "webfetch"], read: ["read"], search: ["grep", "glob"], fetch: ["websearch"] };

export const openCodeSettings = (env: Environment): (Record<string, unknown> | undefined)[] =>
  ["opencode.json", "opencode.jsonc"].map((name) =>
    readVendorSettings(configPath(env, "XDG_CONFIG_HOME", ".config", `opencode/${name}`)),
  );

/** Returns patterns for the tools of MCP servers. One for which the user has a rule is left to that rule. */
function mcpTools({ persona, env }: AgentSetup, own: OwnConfig | undefined): string[] {
  if (!mustAsk(persona)) return [];
  const settings = [...openCodeSettings(env), own];
  const keysOf = (field: string): string[] => settings.flatMap((each) => Object.keys(at(each, field) ?? {}));
  return [...Object.keys(persona.mcpServers ?? {}), ...keysOf("mcp")]
    .map((server) => `${server.replace(/[^\w-]/g, "_")}_`)
    .filter((prefix) => prefix !== "cotal_" && !keysOf("permission").some((key) => key.startsWith(prefix)))
    .map((prefix) => `${prefix}*`);
}
/** It does not notice that a link leads out of the project. */
const READING = ["read", "grep", "glob", "list"];
/** A subagent's requests do not reach the client, so it would wait for ever at its first read. */
const NO_SUBAGENTS = { task: "deny" };

const ignoresProject = ({ persona }: AgentSetup): boolean => mustAsk(persona) || usesBaseInstructions(persona);

/** It reads the files of the first name that the project has. Without the repository's settings, it reads none. */
function ownInstructions(setup: AgentSetup): OwnInstructions {
  if (ignoresProject(setup)) return NO_OWN_INSTRUCTIONS;
  const directories = projectDirectories(setup.cwd);
  const found = ["AGENTS.md", "CLAUDE.md"].filter((name) => directories.some((path) => existsSync(join(path, name))));
  return { namesIn: () => found.slice(0, 1) };
}

export const opencode: Preset = {
  driver: "acp",
  isModel: true,
  passes: ["model", "instructions"],
  asks: { aboutReading: true },
  hidesEarlyStops: true,
  ownInstructions,
  configure: (context) => {
    const { persona, instructions, project, env, write } = context;
    const isAsking = mustAsk(persona);
    const own = parseJson(env["OPENCODE_CONFIG_CONTENT"] ?? "") as OwnConfig | undefined;
    const files = [
      ...(own?.instructions ?? []),
      ...(project === undefined || project.text === "" ? [] : [write("project-instructions.md", project.text)]),
      write("instructions.md", instructions),
    ];
    const reporting = stopReportingPlugin(context);
    const plugin = [...(own?.plugin ?? []), reporting.url];
    const rules = parseJson(env["OPENCODE_PERMISSION"] ?? "") as Record<string, unknown> | undefined;
    // By default OpenCode asks for nothing.
    const isLimited = readLimitsIn(env) !== undefined;
    const tools = [...askedTools(persona, ASKED), ...mcpTools(context, own), ...(isLimited ? READING : [])];
    const asked = Object.fromEntries(tools.map((tool) => [tool, rules?.[tool] === "deny" ? "deny" : "ask"]));
    return {
      args: ["acp"],
      env: {
        OPENCODE_CONFIG_CONTENT: JSON.stringify({
          ...own,
          model: persona.model ?? own?.model,
          instructions: files,
          plugin,
        }),
        OPENCODE_PERMISSION: JSON.stringify(
          isAsking ? { ...rules, ...asked, ...(isLimited && NO_SUBAGENTS) } : (rules ?? asked),
        ),
        ...(ignoresProject(context) ? { OPENCODE_DISABLE_PROJECT_CONFIG: "1" } : {}),
        ...reporting.env,
        // It also listens on a loopback port, which any local user could otherwise use.
        OPENCODE_SERVER_PASSWORD: randomUUID(),
      },
    };
  },
};
