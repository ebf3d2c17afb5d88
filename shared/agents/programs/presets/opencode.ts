/** OpenCode. An agent that must ask ignores the repository's settings, which can approve tools and load plugins. */
import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { parseJson } from "../../../core/contract/json.ts";
import {
  NO_OWN_INSTRUCTIONS,
  type OwnInstructions,
  type AgentSetup,
  type Preset,
  mustAsk,
  projectDirectories,
  usesBaseInstructions,
} from "./preset.ts";

type OwnConfig = { model?: string; instructions?: string[] };

const ASKED = ["edit", "bash", "webfetch"];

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
  asks: {},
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
    const rules = parseJson(env["OPENCODE_PERMISSION"] ?? "") as Record<string, unknown> | undefined;
    // By default OpenCode asks for nothing.
    const asked = Object.fromEntries(ASKED.map((tool) => [tool, rules?.[tool] === "deny" ? "deny" : "ask"]));
    return {
      args: ["acp"],
      env: {
        OPENCODE_CONFIG_CONTENT: JSON.stringify({ ...own, model: persona.model ?? own?.model, instructions: files }),
        OPENCODE_PERMISSION: JSON.stringify(isAsking ? { ...rules, ...asked } : (rules ?? asked)),
        ...(ignoresProject(context) ? { OPENCODE_DISABLE_PROJECT_CONFIG: "1" } : {}),
        // It also listens on a loopback port, which any local user could otherwise use.
        OPENCODE_SERVER_PASSWORD: randomUUID(),
      },
    };
  },
};
