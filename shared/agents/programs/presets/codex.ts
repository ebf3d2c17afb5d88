/**
 * Codex, through its ACP adapter.
 *
 * The adapter does three things that no setting prevents, so it is made to start Codex through the runner's `codex-proxy`:
 * - It marks every project as trusted, which lets a repository's `.codex` approve commands and start MCP servers.
 * - It asks for a title in a second conversation, which has a peer's text and the user's own mode and MCP servers.
 * - It saves an API key as the user's login.
 */
import { existsSync, readdirSync, realpathSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { hasThreads } from "../../files/persona.ts";
import { restrictingRules } from "../../files/permission-rules.ts";
import { isObject, parseJson } from "../../../core/contract/json.ts";
import { readAgentsTextFile } from "../../../core/text-file.ts";
import { nodeProgram } from "../../../core/node-program.ts";
import { configPath } from "../environment.ts";
import { readScript } from "../../../core/scripts.ts";
import { runnerProgram } from "../manager-programs.ts";
import { PROFILE_MODE, profileOptions } from "./codex-profile.ts";
import type { ProxySettings } from "./codex-proxy-settings.ts";
import {
  type AgentSetup,
  type Environment,
  type LimitsProblem,
  type Preset,
  type ProgramPlace,
  type PresetContext,
  type Unenforced,
  NO_OWN_INSTRUCTIONS,
  cannotEnforce,
  firstInstructionFile,
  usesBaseInstructions,
  isPresent,
  isRestricted,
  mustAsk,
  projectDirectories,
} from "./preset.ts";
import { bubblewrapFailure, findBubblewrap } from "../../sandbox/bubblewrap.ts";
import { realPath } from "../../sandbox/mounts.ts";
import { readLimitsIn } from "../../sandbox/read-limits.ts";
import { sandboxOf } from "../../sandbox/settings.ts";

const ASKING_MODE = "read-only";
const UNASKED_KINDS: readonly unknown[] = ["read", "search", "fetch", "execute"];
const KEY_IN_MEMORY = ["-c", 'cli_auth_credentials_store="ephemeral"'];
const NO_PROXY =
  "Cotal cannot find the codex program, so it may use your own Codex permissions and miss outages (set CODEX_PATH)";
/** These override the user's and the repository's settings. The last also keeps other Codex processes from using a thread. */
const NO_MEMORIES = { features: { memories: false }, memories: { use_memories: false, generate_memories: false } };

const inCodexHome = (env: Environment, file: string): string => configPath(env, "CODEX_HOME", ".codex", file);

export const codex: Preset = {
  driver: "acp",
  isModel: true,
  asks: {
    mode: ASKING_MODE,
    whenLimited: PROFILE_MODE,
    whenAllowed: { agent: "workspace-write" },
    whenSandboxed: "agent-full-access",
  },
  expands: "$",
  clientMeta: {
    // Without this capability, a provider's error arrives as the text of a turn that ended normally.
    jetbrains: { air: { version: 1, capabilities: ["sessionFailure"] } },
    // Makes it report the output of its commands.
    terminal_output_delta: true,
  },
  ownInstructions: (setup) =>
    skipsInstructions(setup) ? NO_OWN_INSTRUCTIONS : firstInstructionFile("AGENTS.override.md", "AGENTS.md"),
  configure: (context) => ({
    env: {
      // Otherwise a server named `cotal` in the user's settings replaces ours, and the agent acts as that one's actor.
      DISABLE_MCP_CONFIG_FILTERING: "true",
      CODEX_ACP_PROMPT_SUGGESTIONS: "false",
      ...(mustAsk(context.persona) ? { INITIAL_AGENT_MODE: ASKING_MODE } : {}),
      ...(hasThreads(context.persona) ? { CODEX_CONFIG: withoutMemories(context.env["CODEX_CONFIG"]) } : {}),
      ...proxyEnvironment(context),
    },
  }),
  limitsProblem,
  unenforced,
  warnings: (setup) => [...("COTAL_CODEX_PROXY" in setup.env ? [] : [NO_PROXY]), ...ruleWarnings(setup)],
};

/** Adds `NO_MEMORIES` to the JSON that the adapter applies to each thread. A key there can be a dotted path. */
function withoutMemories(text = ""): string {
  const parsed = parseJson(text);
  const config = new Map(Object.entries(isObject(parsed) ? parsed : {}));
  for (const [table, values] of Object.entries(NO_MEMORIES)) {
    const own = config.get(table);
    config.set(table, { ...(isObject(own) && own), ...values });
    for (const key of Object.keys(values)) config.delete(`${table}.${key}`);
  }
  return JSON.stringify(Object.fromEntries(config));
}

function unenforced(setup: AgentSetup): Unenforced | undefined {
  const { persona } = setup;
  const rule = restrictingRules(persona).find(
    ({ server, command, tool }) => (server ?? command) === undefined && UNASKED_KINDS.includes(tool),
  );
  if (rule !== undefined) {
    const problem = `Codex reads, searches and runs read-only commands without asking, so it would not obey ${JSON.stringify(rule)}`;
    return { problem, next: "remove that rule, or use another agent" };
  }
  const [file] = isRestricted(persona) ? allowingFiles(setup) : [];
  if (file === undefined) return undefined;
  const problem = `Codex runs the commands that ${file} allows without asking, whatever the persona forbids`;
  return { problem, next: "remove those rules, or use another agent" };
}

function allowingFiles({ env }: AgentSetup): string[] {
  const directory = inCodexHome(env, "rules");
  return (existsSync(directory) ? readdirSync(directory) : [])
    .map((name) => join(directory, name))
    .filter((file) => file.endsWith(".rules") && allowsCommands(readAgentsTextFile(file)));
}

const ruleWarnings = (setup: AgentSetup): string[] =>
  (mustAsk(setup.persona) ? allowingFiles(setup) : []).map(
    (file) => `it runs the commands that ${file} allows without asking`,
  );

/** A rule without a decision allows its command. */
const allowsCommands = (rules: string): boolean =>
  rules
    .split(/^\s*prefix_rule\(/m)
    .slice(1)
    .some((rule) => !/decision\s*=\s*["'](?:prompt|forbidden)/.test(rule));

/** Returns the repository's `.codex`, if it has one that the agent must not obey. */
function untrustedSettings({ persona, cwd, env }: AgentSetup): string | undefined {
  return projectDirectories(cwd)
    .map((directory) => join(directory, ".codex"))
    .find((path) => mustAsk(persona) && path !== inCodexHome(env, "") && isPresent(path));
}

/** Codex does not read the instructions of a project that it does not trust. */
const skipsInstructions = (setup: AgentSetup): boolean =>
  usesBaseInstructions(setup.persona) || untrustedSettings(setup) !== undefined;

function proxyEnvironment(context: PresetContext): Environment {
  const { persona, cwd, env, write, build } = context;
  const directories = projectDirectories(cwd);
  const settings = untrustedSettings(context);
  const usesKey = ("OPENAI_API_KEY" in env || "CODEX_API_KEY" in env) && !existsSync(inCodexHome(env, "auth.json"));
  const command = codexCommand(context);
  const limits = readLimitsIn(env);
  if (command === undefined) {
    if (settings === undefined && !isRestricted(persona)) return {};
    throw cannotEnforce(persona, `Codex would trust ${settings ?? "its own settings"}, and CODEX_PATH is not set`);
  }
  const profile = limits === undefined ? [] : profileOptions(limits, env, command.at(-1) ?? "");
  const proxy: ProxySettings = {
    command: [...command, ...(usesKey ? KEY_IN_MEMORY : []), ...profile],
    untrusted: settings === undefined ? [] : directories,
    skipsInstructions: skipsInstructions(context),
    isSandboxed: sandboxOf(persona) !== undefined,
    hasQuestionTool: persona.questionTool === true,
  };
  const launcher = write("codex", readScript("shared/agents/programs/presets/scripts/codex.sh"), true);
  return {
    CODEX_PATH: launcher,
    COTAL_CODEX_NODE: nodeProgram(),
    COTAL_CODEX_PROXY: runnerProgram("presets/codex-proxy/main", build),
    COTAL_CODEX_SETTINGS: JSON.stringify(proxy),
    ...(usesKey ? { DEFAULT_AUTH_REQUEST: '{"methodId":"api-key"}' } : {}),
  };
}

/** On Linux, Codex's sandbox uses the bubblewrap on PATH, or else the one that it comes with. */
function limitsProblem(place: ProgramPlace): LimitsProblem | undefined {
  const program = codexCommand(place)?.at(-1);
  // Without the program, the adapter offers no profile, and the runner refuses it for that.
  if (program === undefined || process.platform !== "linux") return undefined;
  const bubblewrap = findBubblewrap(place.env) ?? bundledBubblewrap(program);
  const failure = bubblewrap && bubblewrapFailure(bubblewrap, place);
  if (failure === undefined) return undefined;
  return {
    why: `Codex's own sandbox does not start (${failure})`,
    next: "install bubblewrap and allow it user namespaces",
  };
}

function bundledBubblewrap(program: string): string | undefined {
  const platform = `${process.arch === "arm64" ? "aarch64" : "x86_64"}-unknown-linux-musl`;
  return (createRequire(realPath(program)).resolve.paths("@openai/codex") ?? [])
    .map((modules) => join(modules, `@openai/codex-linux-${process.arch}/vendor/${platform}/codex-resources/bwrap`))
    .find(existsSync);
}

/** Finds the Codex that the adapter would run. If the adapter is started by a script, any Codex on PATH is used. */
function codexCommand({ env, file }: ProgramPlace): string[] | undefined {
  if (env["CODEX_PATH"] !== undefined) return [env["CODEX_PATH"]];
  const onPath = (name: string): string[] =>
    (env["PATH"] ?? "")
      .split(":")
      .map((directory) => join(directory, name))
      .filter((path) => path.startsWith("/") && existsSync(path));
  const bundled = [file, ...onPath("codex-acp")]
    .flatMap((adapter) => createRequire(realpathSync(adapter)).resolve.paths("@openai/codex") ?? [])
    .map((modules) => join(modules, "@openai/codex/bin/codex.js"))
    .find(existsSync);
  if (bundled !== undefined) return [nodeProgram(), bundled];
  const [installed] = onPath("codex");
  return installed === undefined ? undefined : [installed];
}
