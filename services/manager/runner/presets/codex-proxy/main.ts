/** Runs Codex for its ACP adapter, and changes the adapter's requests as `shared/agents/programs/presets/codex.ts` explains. */
import { spawn } from "node:child_process";
import { realpathSync } from "node:fs";
import { pipeline } from "node:stream/promises";
import { splitLines } from "../../../../../shared/core/async/split-lines.ts";
import type { ProxySettings } from "../../../../../shared/agents/programs/presets/codex-proxy-settings.ts";

type Request = {
  params?: { ephemeral?: boolean; approvalPolicy?: unknown; config?: { projects?: object; features?: object } };
};

const { command, untrusted, isSandboxed, hasQuestionTool, skipsInstructions } = JSON.parse(
  process.env["COTAL_CODEX_SETTINGS"] ?? "",
) as ProxySettings;
const [file = "", ...args] = command;
const projects = Object.fromEntries(
  untrusted.flatMap((path) => [path, realpathSync(path)]).map((path) => [path, { trust_level: "untrusted" }]),
);

function changed(line: string): string {
  const request = JSON.parse(line) as Request;
  const { config, ephemeral } = request.params ?? {};
  // Codex answers an unknown method with an error, and the adapter then does without a title.
  if (ephemeral === true) return JSON.stringify({ ...request, method: "cotal/refused" });
  // With its own sandbox off, Codex would refuse whatever it usually asks about, instead of letting the persona decide.
  const asksAgain = isSandboxed === true && request.params?.approvalPolicy === "never";
  if (asksAgain) Object.assign(request.params ?? {}, { approvalPolicy: "on-request" });
  if (config?.projects === undefined) return asksAgain ? JSON.stringify(request) : line;
  // Otherwise Codex waits for an unreachable provider for ever, and appears to be working.
  const features = { ...config.features, unbounded_connection_retries: false };
  if (hasQuestionTool === true) Object.assign(features, { default_mode_request_user_input: true });
  const instructions = skipsInstructions === true ? { project_doc_max_bytes: 0 } : {};
  Object.assign(config, { features, projects: { ...config.projects, ...projects } }, instructions);
  return JSON.stringify(request);
}

async function* requests(): AsyncGenerator<string> {
  for await (const line of splitLines(process.stdin)) yield `${changed(line)}\n`;
}

// The commands that Codex runs must not find this proxy in place of Codex.
const env = { ...process.env, CODEX_PATH: undefined };
const codex = spawn(file, [...args, ...process.argv.slice(2)], { env, stdio: ["pipe", "inherit", "inherit"] });
codex.on("exit", (code) => process.exit(code ?? 1));
process.on("SIGTERM", () => codex.kill());
pipeline(requests, codex.stdin).catch(() => codex.kill());
