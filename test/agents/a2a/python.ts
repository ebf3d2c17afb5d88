/** Installs the frameworks, and runs the programs in `python/` with a clean environment. */
import { join } from "node:path";
import { execa } from "execa";

const SERVER = "a2a-sdk[http-server]==1.4.1 uvicorn==0.58.0";
export const REQUIREMENTS = {
  official: SERVER,
  adk: `google-adk[a2a]==2.17.1 ${SERVER}`,
  agno: "agno[a2a,os]==3.1.10 uvicorn==0.58.0",
  microsoft: `agent-framework-core==1.26.0 agent-framework-a2a==1.0.0b261112 ${SERVER}`,
  pydantic_ai: "pydantic-ai-slim==2.85.0 fasta2a==2.1.1 httpx==0.28.1 uvicorn==0.58.0",
  strands: "strands-agents[a2a]==1.70.0",
  ag2: `ag2[a2a]==1.2.1 ${SERVER}`,
};
export type Framework = keyof typeof REQUIREMENTS;

/** Returns a function that gives the command for a program. `variables` have the form NAME=VALUE. */
export async function installFramework(directory: string, framework: Framework) {
  const environment = join(directory, `${framework}.venv`);
  await execa("uv", ["venv", "--quiet", "--allow-existing", environment]);
  await execa("uv", ["pip", "install", "--quiet", "--python", environment, ...REQUIREMENTS[framework].split(" ")]);
  return (file: string, args: string[], variables: string[] = []) => [
    "env",
    "-i",
    `HOME=${environment}`,
    `PYTHONPYCACHEPREFIX=${join(environment, "cache")}`,
    ...variables,
    join(environment, "bin/python"),
    join(import.meta.dirname, "python", file),
    ...args,
  ];
}
