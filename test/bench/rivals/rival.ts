/** Installs a framework into the user's cache, and starts its side of a ticket. */
import { createHash } from "node:crypto";
import { cpSync, readFileSync, readdirSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { freePort } from "../../support/broker/nats-server.ts";
import { ensureDirectory } from "../../support/harness/cached-directory.ts";
import { until } from "../../support/until.ts";
import { processTree } from "../support/resident.ts";
import { APPS, FRAMEWORKS } from "./frameworks.ts";
import { startModel } from "./model.ts";
import { type Side, newHome } from "./side.ts";

const CACHE = join(process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"), "cotal-bench");

/** It changes with the app, because Mastra's installation has a build of it. */
function directoryOf(name: string): string {
  const hash = createHash("sha256");
  for (const entry of readdirSync(join(APPS, name), { recursive: true, withFileTypes: true }))
    if (entry.isFile()) hash.update(readFileSync(join(entry.parentPath, entry.name)));
  return join(CACHE, `${name}-${hash.digest("hex").slice(0, 8)}`);
}

export async function installRival(name: string): Promise<void> {
  if (!Object.hasOwn(FRAMEWORKS, name)) throw new Error(`${name} is none of ${Object.keys(FRAMEWORKS).join(", ")}`);
  const directory = directoryOf(name);
  await ensureDirectory(directory, (staged) => {
    console.error(`Installing ${name}.`);
    return FRAMEWORKS[name].install(staged);
  });
  console.error(`${name}: ${await FRAMEWORKS[name].version(directory)}, in ${directory}`);
}

export async function startRival(cleanup: AsyncDisposableStack, name: string): Promise<Side> {
  const framework = FRAMEWORKS[name];
  const model = await startModel(cleanup);
  const { home, env: clean } = newHome(cleanup);
  cpSync(join(APPS, name), home, { recursive: true });
  const port = String(await freePort());
  const [program, ...args] = framework.command(directoryOf(name), port);
  const env = { ...clean, ...framework.env, MODEL_URL: model.url, PORT: port };
  const server = execa(program, args, { cwd: home, env, extendEnv: false, stdin: "ignore", all: true, reject: false });
  cleanup.defer(async () => {
    server.kill();
    await server;
  });
  const url = `http://127.0.0.1:${port}`;
  const listens = () => fetch(url, { method: "HEAD" }).then(() => true, String);
  const exit = await Promise.race([server, until(`${name} listens`, listens, 120_000).then(() => undefined)]);
  if (exit !== undefined) throw new Error(`${name} has exited: ${exit.all}`);
  return {
    name,
    model,
    ask: (question) => framework.ask(url, question),
    processes: () => new Map(processTree(Number(server.pid)).map((pid) => [pid, name])),
  };
}
