/** Installs the frameworks, and runs the programs in `python/` with a clean environment. */
import { join } from "node:path";
import { execa } from "execa";
import { expect, vi } from "vitest";

const PROGRAMS = join(import.meta.dirname, "python");
const SERVER = "a2a-sdk[http-server]==1.4.1 uvicorn==0.58.0";
export const REQUIREMENTS = {
  official: SERVER,
  adk: `google-adk[a2a]==2.17.1 ${SERVER}`,
  agno: "agno[a2a,os]==3.1.10 uvicorn==0.58.0",
  microsoft: `agent-framework-core==1.26.0 agent-framework-a2a==1.0.0b261112 ${SERVER}`,
  pydantic_ai: "pydantic-ai-slim==2.85.0 fasta2a==2.1.1 httpx==0.28.1 uvicorn==0.58.0",
  strands: "strands-agents[a2a]==1.70.0",
  ag2: `ag2[a2a]==1.2.1 ${SERVER}`,
  langgraph: "langgraph-cli[inmem]==0.4.40 langgraph-api==0.16.7 langgraph==1.3.6 langchain==1.7.1",
  openai: `openai-agents[a2a]==0.30.0 ${SERVER}`,
  beeai: "beeai-framework[a2a]==0.1.87 a2a-sdk==1.4.1",
};
export type Framework = keyof typeof REQUIREMENTS;

/** LangGraph derives an assistant's id from the name of its graph. */
export const LANGGRAPH_PATHS = {
  support: "/a2a/a76bea17-1a15-53a6-bfc6-e12c619f641d",
  perCall: "/a2a/574fa83d-a54b-55f0-9387-bfd1d66a3079",
  questions: "/a2a/824023b5-7c63-51fa-bcef-dab47c6d45d3",
};

/** Returns the function that stops it. The first start compiles the framework, which can take longer than the manager would wait. */
export async function startServer([program, ...args]: string[], url: string): Promise<() => Promise<void>> {
  const server = execa(program, args, { reject: false, stdio: "ignore" });
  const stop = async () => {
    server.kill("SIGKILL");
    await server;
  };
  const hasCard = async () => (await fetch(url.endsWith(".json") ? url : `${url}/.well-known/agent-card.json`)).ok;
  await vi
    .waitFor(async () => expect(await hasCard()).toBe(true), { timeout: 300_000, interval: 500 })
    .catch(async (error) => {
      await stop();
      throw error;
    });
  return stop;
}

/** Returns a function that gives the command for a program. `variables` have the form NAME=VALUE. */
export async function installFramework(directory: string, framework: Framework) {
  const environment = join(directory, `${framework}.venv`);
  // `.python-version` there selects 3.14, because LangGraph's version of grpcio has no build for 3.15.
  await execa("uv", ["venv", "--quiet", "--allow-existing", environment], { cwd: PROGRAMS });
  await execa("uv", ["pip", "install", "--quiet", "--python", environment, ...REQUIREMENTS[framework].split(" ")]);
  return (file: string, args: string[], variables: string[] = []) => [
    "env",
    "-i",
    `HOME=${environment}`,
    `PYTHONPYCACHEPREFIX=${join(environment, "cache")}`,
    ...variables,
    join(environment, "bin/python"),
    join(PROGRAMS, file),
    ...args,
  ];
}
