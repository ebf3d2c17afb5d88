/** Checks whether an agent program has a key or a stored login. It never asks the provider whether that is valid. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { tryReadFile } from "../../core/files.ts";
import { parseToml } from "../../core/toml.ts";
import { isObject } from "../../core/contract/json.ts";
import type { PresetName } from "../files/persona.ts";
import { claudeClouds, configPath, readSettings, withClaudeSettings } from "./environment.ts";

/** `unknown` says where else the sign-in may be. */
export type SignIn = "found" | "missing" | { readonly unknown: string };

export type SignInContext = {
  /** The agent's environment. Without `HOME`, no stored login counts. */
  readonly env: NodeJS.ProcessEnv;
  readonly cwd: string;
  readonly platform: NodeJS.Platform;
};

const hasAny = (env: NodeJS.ProcessEnv, ...names: string[]): boolean => names.some((name) => env[name]);
const hasJson = (path: string): boolean => Object.keys(readSettings(path)).length > 0;

/** Reports the first of the files whose text matches, and so may configure a sign-in. */
function configuredIn(files: readonly string[], matcher: Pick<RegExp, "test">): SignIn | undefined {
  const file = files.find((path) => matcher.test(tryReadFile(path) ?? ""));
  return file === undefined ? undefined : { unknown: `it may be configured in ${file}` };
}

/** Whether Codex's settings, or one of their profiles, choose another provider or another place for the login. */
function choosesCodexSignIn(toml: string): boolean {
  const settings = parseToml(toml);
  const profiles = isObject(settings["profiles"]) ? Object.values(settings["profiles"]).filter(isObject) : [];
  return [settings, ...profiles].some((table) => "model_provider" in table || "cli_auth_credentials_store" in table);
}

function claude({ env: own, cwd, platform }: SignInContext): SignIn {
  const env = withClaudeSettings(own);
  const file = (name: string): string => configPath(own, "CLAUDE_CONFIG_DIR", ".claude", name);
  if (claudeClouds(env).length > 0) return { unknown: "it uses a cloud provider's credentials" };
  if (hasAny(env, "ANTHROPIC_API_KEY", "ANTHROPIC_AUTH_TOKEN", "CLAUDE_CODE_OAUTH_TOKEN")) return "found";
  if (readSettings(file(".credentials.json"))["claudeAiOauth"]) return "found";
  if (readSettings(configPath(own, "CLAUDE_CONFIG_DIR", ".", ".claude.json"))["primaryApiKey"]) return "found";
  if (platform === "darwin") return { unknown: "it may be in the macOS keychain" };
  const settings = [
    file("settings.json"),
    join(cwd, ".claude", "settings.json"),
    join(cwd, ".claude", "settings.local.json"),
    "/etc/claude-code/managed-settings.json",
  ];
  return configuredIn(settings, /apiKeyHelper|_API_KEY|AUTH_TOKEN|CLAUDE_CODE_USE_/) ?? "missing";
}

function codex({ env }: SignInContext): SignIn {
  const file = (name: string): string => configPath(env, "CODEX_HOME", ".codex", name);
  if (hasAny(env, "OPENAI_API_KEY", "CODEX_API_KEY") || hasJson(file("auth.json"))) return "found";
  const settings = [file("config.toml"), "/etc/codex/config.toml"];
  return configuredIn(settings, { test: choosesCodexSignIn }) ?? "missing";
}

function gemini({ env, cwd }: SignInContext): SignIn {
  const file = (name: string): string => configPath(env, "GEMINI_CLI_HOME", ".", name);
  if (hasAny(env, "GEMINI_API_KEY", "GOOGLE_API_KEY") || hasJson(file(".gemini/oauth_creds.json"))) return "found";
  if (hasAny(env, "GOOGLE_GENAI_USE_VERTEXAI", "GOOGLE_GENAI_USE_GCA", "GOOGLE_APPLICATION_CREDENTIALS")) {
    return { unknown: "it uses Google Cloud credentials" };
  }
  const settings = [".gemini/settings.json", ".gemini/.env", ".env"].flatMap((name) => [file(name), join(cwd, name)]);
  return configuredIn(settings, /selected(?:Auth)?Type|GEMINI_API_KEY|GOOGLE_(?:API_KEY|GENAI_)/) ?? "missing";
}

function qwen({ env, cwd }: SignInContext): SignIn {
  const file = (name: string): string => configPath(env, "QWEN_HOME", ".qwen", name);
  if (hasAny(env, "OPENAI_API_KEY", "DASHSCOPE_API_KEY") || hasJson(file("oauth_creds.json"))) return "found";
  const settings = ["settings.json", ".env", "../.env"].flatMap((name) => [file(name), join(cwd, ".qwen", name)]);
  return configuredIn(settings, /selected(?:Auth)?Type|modelProviders|_API_KEY/) ?? "missing";
}

function opencode({ env }: SignInContext): SignIn {
  const hasKey = Object.keys(env).some((name) => name.endsWith("_API_KEY"));
  if (hasKey || existsSync(configPath(env, "XDG_DATA_HOME", ".local/share", "opencode/auth.json"))) return "found";
  return { unknown: "no key was found, but some of its models need none" };
}

export const SIGN_IN_CHECKS: Readonly<Partial<Record<PresetName, (context: SignInContext) => SignIn>>> = {
  claude,
  codex,
  gemini,
  qwen,
  opencode,
};
