/**
 * The dependencies with which a release runs: this checkout's, except for nats.js. The releases use internals of its
 * version 3.4.0, which the `released-nats-*` development dependencies install.
 */
import { hash } from "node:crypto";
import { cpSync, mkdirSync, readFileSync, readdirSync, symlinkSync } from "node:fs";
import { findPackageJSON } from "node:module";
import { basename, dirname, join, relative } from "node:path";
import { execa } from "execa";
import manifest from "../../package.json" with { type: "json" };
import { ensureDirectory } from "../support/harness/cached-directory.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const MODULES = join(ROOT, "node_modules");
const SCOPE = "@nats-io";
const TRANSPORT = "@nats-io/transport-node";

/** A cached directory is made from this checkout's dependencies, so the lockfile is part of its name. */
export function releaseCache(name: string): string {
  const dependencies = hash("sha256", readFileSync(join(ROOT, "package-lock.json"))).slice(0, 12);
  return join(MODULES, ".cache", "cotal-releases", `${name}-${dependencies}`);
}

/** The installed directory of each package of the scope, by its name there. */
function natsPackages(): Record<string, string> {
  const transport = join(MODULES, "released-nats-transport-node");
  const usedByTransport = (name: string) =>
    dirname(findPackageJSON(`${SCOPE}/${name}`, join(transport, "package.json")) as string);
  return {
    ...Object.fromEntries(readdirSync(join(MODULES, SCOPE)).map((name) => [name, join(MODULES, SCOPE, name)])),
    ...Object.fromEntries(["nats-core", "nkeys", "nuid"].map((name) => [name, usedByTransport(name)])),
    jetstream: join(MODULES, "released-nats-jetstream"),
    "transport-node": transport,
  };
}

/** Returns the `node_modules` directory for a commit. */
export async function dependenciesOf(commit: string): Promise<string> {
  const { stdout } = await execa({ cwd: ROOT })`git show ${commit}:package.json`;
  const { dependencies } = JSON.parse(stdout) as typeof manifest;
  return dependencies[TRANSPORT] === manifest.dependencies[TRANSPORT] ? MODULES : withReleasedNats();
}

async function withReleasedNats(): Promise<string> {
  const cached = releaseCache("dependencies");
  const modules = join(cached, "node_modules");
  await ensureDirectory(cached, async (staged) => {
    const target = join(staged, "node_modules");
    mkdirSync(target, { recursive: true });
    for (const name of readdirSync(MODULES).filter((entry) => entry !== SCOPE && entry !== ".cache"))
      symlinkSync(relative(modules, join(MODULES, name)), join(target, name));
    // Without their own dependencies, the copies share one nats-core, and so its error classes.
    const filter = (path: string) => basename(path) !== "node_modules";
    for (const [name, source] of Object.entries(natsPackages()))
      cpSync(source, join(target, SCOPE, name), { recursive: true, filter });
  });
  return modules;
}
