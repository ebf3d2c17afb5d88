/** Installs Mastra, and runs the programs in `javascript/` with a clean environment. */
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { projectAt } from "../../support/programs/installed-package.ts";

const dependencies = {
  "@hono/node-server": "2.1.13",
  "@mastra/core": "1.85.0",
  "@mastra/hono": "1.7.9",
  "@mastra/server": "1.67.0",
  hono: "4.13.28",
  zod: "4.7.2",
};

/** Returns a function like that of `installFramework`. */
export async function installMastra(directory: string) {
  const project = join(directory, "mastra");
  cpSync(join(import.meta.dirname, "javascript"), project, { recursive: true });
  writeFileSync(join(project, "package.json"), JSON.stringify({ private: true, dependencies }));
  await projectAt(project).run("npm", "install", "--ignore-scripts");
  return (file: string, args: string[], variables: string[] = []) => [
    "env",
    "-i",
    `HOME=${project}`,
    "MASTRA_TELEMETRY_DISABLED=1",
    ...variables,
    process.execPath,
    join(project, file),
    ...args,
  ];
}
