/**
 * A temporary home directory and a network with only loopback, on which the scripted model listens. Needs Linux.
 *
 * Each program has its vendor's defaults, except for the settings that point it at the model and keep it offline. Any
 * other setting here would hide from every test what a user gets, so it belongs in a preset or in the test that needs it.
 */
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { execa, execaSync } from "execa";
import { type CodingModel, startCodingModel } from "./coding-model.ts";

export type OfflineMachine = {
  readonly home: string;
  readonly model: CodingModel;
  /** A clean environment that points every agent program at the model. */
  readonly env: Record<string, string>;
  /** Put this before a command to run it in the machine's network. */
  readonly enter: readonly [string, ...string[]];
  /** Creates a Git repository in the home directory, and returns its path. */
  readonly repository: (name: string, files?: Files) => string;
  readonly remove: () => void;
};

/** Contents by path. Objects are written as JSON. */
export type Files = Record<string, string | object>;

const PORT = 24_001;
export const MODEL_URL = `http://127.0.0.1:${PORT}`;
const RELAY = `
  if (Object.keys(os.networkInterfaces()).join() !== "lo") throw new Error("the network must have only loopback");
  net.createServer((client) => stream.pipeline(client, net.connect(process.argv[1]), client, () => {}))
    .listen(${PORT}, "127.0.0.1", () => console.log("ready"));
  process.stdin.resume().on("end", process.exit);`;

export const QUIET = { privacy: { usageStatisticsEnabled: false }, general: { enableAutoUpdate: false } };
export const CODEX_CONFIG = `model_provider = "scripted"
check_for_update_on_startup = false
analytics.enabled = false
features = { plugins = false, apps = false }
[model_providers.scripted]
name = "scripted"
base_url = "${MODEL_URL}/v1"
wire_api = "responses"
env_key = "OPENAI_API_KEY"
`;
const HOME_FILES: Files = {
  ".gitconfig": "[user]\nname = Test\nemail = test@example.com\n[init]\ndefaultBranch = main\n",
  ".codex/config.toml": CODEX_CONFIG,
  ".gemini/settings.json": QUIET,
  ".qwen/settings.json": QUIET,
};
const MODEL_ENV = {
  ANTHROPIC_API_KEY: "unused-anthropic-key",
  ANTHROPIC_BASE_URL: MODEL_URL,
  CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC: "1",
  GEMINI_API_KEY: "unused-gemini-key",
  GEMINI_MODEL: "gemini-2.5-flash",
  // The manual asks every user for this step. Without it, Gemini CLI connects to no MCP server.
  GEMINI_CLI_TRUST_WORKSPACE: "true",
  GOOGLE_GEMINI_BASE_URL: MODEL_URL,
  OPENAI_API_KEY: "unused-openai-key",
  OPENAI_BASE_URL: `${MODEL_URL}/v1`,
  OPENAI_MODEL: "scripted",
  OPENCODE_DISABLE_MODELS_FETCH: "1",
  OPENCODE_DISABLE_AUTOUPDATE: "1",
  OPENCODE_DISABLE_DEFAULT_PLUGINS: "1",
  OPENCODE_DISABLE_LSP_DOWNLOAD: "1",
  OPENCODE_CONFIG_CONTENT: JSON.stringify({
    model: "local/scripted",
    enabled_providers: ["local"],
    provider: {
      local: {
        npm: "@ai-sdk/openai-compatible",
        options: { baseURL: `${MODEL_URL}/v1`, apiKey: "unused" },
        models: { scripted: { limit: { context: 200_000, output: 4000 } } },
      },
    },
  }),
};

export function writeFiles(directory: string, files: Files): void {
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), typeof content === "string" ? content : JSON.stringify(content));
  }
}

/**
 * Makes the programs that start from now on give up after one failed request, instead of retrying for minutes. It is for
 * tests of what Cotal does once they have given up. Returns a function that restores the defaults.
 */
export function disableRetries({ home, env }: OfflineMachine): () => void {
  env["CLAUDE_CODE_MAX_RETRIES"] = "0";
  writeFiles(home, {
    ".codex/config.toml": `${CODEX_CONFIG}request_max_retries = 0\nstream_max_retries = 0\n`,
    ".gemini/settings.json": { ...QUIET, general: { ...QUIET.general, maxAttempts: 1 } },
    ".qwen/settings.json": { ...QUIET, model: { generationConfig: { maxRetries: 0 } } },
  });
  return () => {
    delete env["CLAUDE_CODE_MAX_RETRIES"];
    writeFiles(home, HOME_FILES);
  };
}

/** `programs` are directories to put on PATH. */
export async function startOfflineMachine(...programs: string[]): Promise<OfflineMachine> {
  const root = mkdtempSync(join(tmpdir(), "cotal-offline-"));
  // Codex does not create its helper programs in a home directory that is inside TMPDIR.
  const [home, TMPDIR, socket] = ["home", "tmp", "model.sock"].map((name) => join(root, name));
  mkdirSync(TMPDIR);
  writeFiles(home, HOME_FILES);
  const PATH = [...programs, dirname(process.execPath), "/usr/bin:/bin:/usr/sbin:/sbin"].join(":");
  const env = { HOME: home, TMPDIR, PATH, SHELL: "/bin/bash", LANG: "C.UTF-8", ...MODEL_ENV };
  const clean = { env, extendEnv: false };
  const model = await startCodingModel(socket);
  const relay = ["sh", "-c", 'ip link set lo up && exec "$@"', "sh", process.execPath, "-e", RELAY, socket];
  const network = execa("unshare", ["-rn", ...relay], clean);
  await Promise.race([once(network.stdout, "data"), network]);
  return {
    home,
    model,
    env,
    enter: ["nsenter", `--target=${network.pid}`, "--user", "--net", "--preserve-credentials"],
    repository: (name, files = {}) => {
      const cwd = join(home, name);
      writeFiles(cwd, { "README.md": "A project.\n", ...files });
      execaSync("sh", ["-c", "git init -q && git add -A && git commit -qm 'First commit'"], { ...clean, cwd });
      return cwd;
    },
    remove: () => {
      network.stdin.end();
      model.close();
      rmSync(root, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}
