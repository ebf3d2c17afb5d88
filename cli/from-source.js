/*
 * Runs the CLI from its TypeScript source, which needs Node 24. An older Node delegates to the one that `npm ci`
 * installed (scripts/install-node.js), forwarding signals, standard streams and the exit code.
 */
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import module from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const MIN_NODE_MAJOR = 24;
const here = dirname(fileURLToPath(import.meta.url));
const main = join(here, "main.ts");
const cache = process.env.NODE_COMPILE_CACHE ?? join(here, "..", "node_modules", ".cache", "cotal");

if (Number(process.versions.node.split(".")[0]) >= MIN_NODE_MAJOR) {
  module.enableCompileCache(cache);
  await import("./main.ts");
} else {
  const node = join(here, "..", "node_modules", ".bin", "node");
  if (existsSync(node)) runWith(node);
  else reportOldNode();
}

/** @param {string} node */
function runWith(node) {
  const child = spawn(node, [main, ...process.argv.slice(2)], {
    stdio: "inherit",
    env: { ...process.env, NODE_COMPILE_CACHE: cache },
  });
  /** @type {NodeJS.Signals[]} */
  const signals = ["SIGINT", "SIGTERM", "SIGHUP"];
  for (const signal of signals) process.on(signal, () => child.kill(signal));
  child.once("error", (error) => {
    process.stderr.write(`cotal: cannot start ${node}: ${error.message}\n`);
    process.exitCode = 1;
  });
  child.once("exit", (code, signal) => {
    for (const name of signals) process.removeAllListeners(name);
    if (signal === null) process.exitCode = code ?? 1;
    else process.kill(process.pid, signal);
  });
}

function reportOldNode() {
  const message = `a checkout of cotal needs Node ${MIN_NODE_MAJOR} or newer, and this is ${process.version}`;
  const next = "run npm ci, which installs it, or install Node 24 yourself";
  const error = { kind: "error", code: "failed-precondition", message, next };
  if (process.argv.includes("--json")) process.stdout.write(`${JSON.stringify(error)}\n`);
  else process.stderr.write(`cotal: ${message}\n  ${next}\n`);
  process.exitCode = 1;
}
