/** The agent frameworks of `rivals`: how each is installed, started and asked. Their agents are in `apps`. */
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { type Question, post } from "./side.ts";

export const APPS = join(import.meta.dirname, "apps");

export type Framework = {
  /** Installs the latest release. */
  readonly install: (directory: string) => Promise<void>;
  readonly version: (directory: string) => Promise<string>;
  /** Starts its production server, in a directory that has a copy of its app. */
  readonly command: (directory: string, port: string) => string[];
  readonly env: Record<string, string>;
  readonly ask: (url: string, question: Question) => Promise<string>;
};

const pythonIn = (directory: string): string => join(directory, "bin", "python");

/** The first requirement is the framework. */
function pythonPackages(python: string, ...requirements: string[]): Pick<Framework, "install" | "version"> {
  return {
    install: async (directory) => {
      await execa(python, ["-m", "venv", directory]);
      await execa(pythonIn(directory), ["-m", "pip", "install", "--only-binary=:all:", ...requirements]);
    },
    version: async (directory) => {
      const { stdout } = await execa(pythonIn(directory), ["-m", "pip", "show", requirements[0].replace(/\[.*/, "")]);
      return `${/^Version: (.*)/m.exec(stdout)?.[1]} on ${python}`;
    },
  };
}

const agno: Framework = {
  ...pythonPackages("python3.15", "agno[os]", "openai", "sqlalchemy", "aiosqlite", "uvicorn[standard]"),
  command: (directory, port) => [
    pythonIn(directory),
    "-m",
    "uvicorn",
    "support:app",
    "--port",
    port,
    "--no-access-log",
  ],
  env: { AGNO_TELEMETRY: "false" },
  ask: async (url, { text, conversation, isStreamed }) => {
    const form = { message: text, stream: String(isStreamed), session_id: conversation, user_id: conversation };
    const replies = await post<{ event?: string; content?: string }>(
      `${url}/teams/support/runs`,
      new URLSearchParams(form),
    );
    return replies.flatMap(({ event, content }) => (!isStreamed || event === "TeamRunContent" ? content : "")).join("");
  },
};

const MASTRA_PACKAGES = [
  "mastra",
  "@mastra/core",
  "@mastra/libsql",
  "@mastra/memory",
  "@ai-sdk/openai-compatible",
  "zod",
];
const MASTRA_ENV = { MASTRA_TELEMETRY_DISABLED: "1", NODE_ENV: "production" };

const mastra: Framework = {
  install: async (cwd) => {
    cpSync(join(APPS, "mastra"), cwd, { recursive: true });
    writeFileSync(join(cwd, "package.json"), JSON.stringify({ name: "support", private: true, type: "module" }));
    await execa("npm", ["install", "--no-audit", ...MASTRA_PACKAGES], { cwd });
    await execa("npx", ["mastra", "build"], { cwd, env: MASTRA_ENV });
  },
  version: async (directory) => {
    const manifest = join(directory, "node_modules", "@mastra", "core", "package.json");
    return (await import(manifest, { with: { type: "json" } })).default.version;
  },
  command: (directory) => [process.execPath, join(directory, ".mastra", "output", "index.mjs")],
  env: MASTRA_ENV,
  ask: async (url, { text, conversation, isStreamed }) => {
    const replies = await post<{ text?: string; type?: string; payload: { text: string } }>(
      `${url}/api/agents/support/${isStreamed ? "stream" : "generate"}`,
      { messages: [{ role: "user", content: text }], memory: { thread: conversation, resource: conversation } },
    );
    return replies.map((reply) => (reply.type === "text-delta" ? reply.payload.text : reply.text)).join("");
  },
};

type AdkEvent = { partial?: boolean; content?: { parts: { text?: string }[] } };

const ADK_SERVER = ["-m", "google.adk.cli", "api_server", "--no-reload", "--log_level=warning"];
const ADK_SESSIONS = ["--auto_create_session", "--session_service_uri=sqlite:///sessions.db"];

const adk: Framework = {
  ...pythonPackages("python3.15", "google-adk", "litellm", "aiosqlite", "uvicorn[standard]"),
  command: (directory, port) => [pythonIn(directory), ...ADK_SERVER, ...ADK_SESSIONS, `--port=${port}`, "."],
  env: { LITELLM_LOCAL_MODEL_COST_MAP: "True" },
  ask: async (url, { text, conversation, isStreamed }) => {
    const session = { appName: "support", userId: conversation, sessionId: conversation };
    const body = { ...session, newMessage: { role: "user", parts: [{ text }] }, streaming: isStreamed };
    const events = (await post<AdkEvent | AdkEvent[]>(`${url}/${isStreamed ? "run_sse" : "run"}`, body)).flat();
    const pieces = isStreamed ? events.filter(({ partial }) => partial) : events.slice(-1);
    return pieces.map(({ content }) => content?.parts[0].text).join("");
  },
};

export const FRAMEWORKS: Record<string, Framework> = { agno, mastra, adk };
