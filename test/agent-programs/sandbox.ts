/** Runs scenarios with real agents and the installed package, in a temporary home with no network but loopback. */
import { mkdtempSync, rmSync } from "node:fs";
import { networkInterfaces, tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { projectWithTarball } from "../support/programs/installed-package.ts";
import { installAgents } from "./install.ts";

export type Sandbox = {
  /** The command that starts the installed `cotal`. */
  readonly cotal: readonly string[];
  /** The directory of the agent programs. */
  readonly programs: string;
  /** Runs a scenario file of this directory with the agents on PATH, and returns the JSON that it prints. */
  readonly run: (scenario: string) => Promise<unknown>;
  readonly remove: () => void;
};

/** Runs the installed `cotal` and returns its output. */
export type Cotal = (...args: string[]) => Promise<string>;

/** Installs the agents and the package. */
export async function createSandbox(): Promise<Sandbox> {
  const programs = join(await installAgents(), ".bin");
  const root = mkdtempSync(join(tmpdir(), "cotal-real-agents-"));
  const project = await projectWithTarball(root);
  const cotal = [
    await project.run("node", "-p", "process.execPath"),
    join(project.directory, "node_modules/.bin/cotal"),
  ];
  const PATH = `${programs}:${process.env["PATH"] ?? ""}:/usr/sbin:/sbin`;
  return {
    cotal,
    programs,
    run: async (scenario) => {
      const home = mkdtempSync(join(root, "home-"));
      const args = ["-rn", process.execPath, join(import.meta.dirname, scenario), ...cotal];
      const { stdout } = await execa("unshare", args, { cwd: home, extendEnv: false, env: { HOME: home, PATH } });
      return JSON.parse(stdout) as unknown;
    },
    remove: () => rmSync(root, { recursive: true, force: true }),
  };
}

/** A scenario calls this first. */
export async function enterSandbox(): Promise<Cotal> {
  await execa("ip", ["link", "set", "lo", "up"]);
  if (Object.keys(networkInterfaces()).join() !== "lo") throw new Error("the network must have only loopback");
  const [command = "", ...prefix] = process.argv.slice(2);
  return async (...args) => (await execa(command, [...prefix, ...args])).stdout;
}
