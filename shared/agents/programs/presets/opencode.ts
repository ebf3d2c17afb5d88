/** OpenCode. An agent that must ask ignores the repository's settings, which can approve tools and load plugins. */
import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { parseJson } from "../../../core/contract/json.ts";
import { type Preset, mustAsk, projectDirectories } from "./preset.ts";

type OwnConfig = { model?: string; instructions?: string[] };

const ASKED = ["edit", "bash", "webfetch"];

export const opencode: Preset = {
  driver: "acp",
  passes: ["model", "instructions"],
  asks: {},
  hidesEarlyStops: true,
  configure: ({ persona, instructions, cwd, env, write }) => {
    const isAsking = mustAsk(persona);
    const own = parseJson(env["OPENCODE_CONFIG_CONTENT"] ?? "") as OwnConfig | undefined;
    // Without the repository's settings it would not read the repository's instructions either.
    const projectFiles = projectDirectories(cwd).flatMap(
      (directory) => ["AGENTS.md", "CLAUDE.md"].map((name) => join(directory, name)).find(existsSync) ?? [],
    );
    const files = [
      ...(own?.instructions ?? []),
      ...(isAsking ? projectFiles : []),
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
        ...(isAsking ? { OPENCODE_DISABLE_PROJECT_CONFIG: "1" } : {}),
        // It also listens on a loopback port, which any local user could otherwise use.
        OPENCODE_SERVER_PASSWORD: randomUUID(),
      },
    };
  },
};
