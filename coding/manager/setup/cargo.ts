/** Cargo packages and workspaces. */
import { join } from "node:path";
import { z } from "zod";
import { tryListFolder } from "../../../shared/core/files.ts";
import { parseToml } from "../../../shared/core/toml.ts";
import {
  MAX_LOCKFILE_BYTES,
  enclosing,
  findProgram,
  projectDirectories,
  readText,
  userDirectory,
} from "../../setup/files.ts";
import { copyIgnored, ignoredAmong, once, tryCopy } from "./run.ts";
import type { Ecosystem, Site } from "../../setup/site.ts";

const MANIFEST = /^Cargo\.toml$/;
const MANIFEST_OR_LOCKFILE = /^Cargo\.(?:toml|lock)$/;

/** A crate of the repository itself has no `source`. */
const Lockfile = z.object({ package: z.array(z.object({ source: z.string().optional() })).catch([]) });

const packages = (site: Site): string[] => projectDirectories(site, MANIFEST);

function hasExternalCrates(site: Site, root: string): boolean {
  const lockfile = Lockfile.parse(parseToml(readText(site.path, join(root, "Cargo.lock"), MAX_LOCKFILE_BYTES)));
  return lockfile.package.some(({ source }) => source !== undefined);
}

/** Returns the directory that has the lockfile and `target` of the package where commands run. */
function rootOf(site: Site): string | undefined {
  const all = packages(site);
  const around = enclosing(site).filter((directory) => all.includes(directory));
  const isWorkspace = (directory: string): boolean =>
    "workspace" in parseToml(readText(site.path, join(directory, "Cargo.toml")));
  return around.find(isWorkspace) ?? around[0];
}

export function usesExternalCrates(site: Site): boolean {
  const root = rootOf(site);
  return root !== undefined && hasExternalCrates(site, root);
}

/** Cargo locks and unpacks in its home. The downloaded crates never change, so links to them are enough. */
async function seedHome(site: Site, to: string): Promise<string[]> {
  const from = userDirectory(site, "CARGO_HOME", ".cargo");
  const indexes = tryListFolder(join(from, "registry/index")).map((name) => join("registry/index", name));
  const linked = ["config", "config.toml", "credentials", "credentials.toml", "bin", "registry/cache"];
  await tryCopy(site, { from, to, paths: linked, mode: "links" });
  await tryCopy(site, { from, to, paths: [...indexes, "git/db"], replaces: true });
  return [];
}

export const cargo: Ecosystem = {
  files: MANIFEST_OR_LOCKFILE,

  async variables(site) {
    if (packages(site).length === 0) return {};
    // Cargo compares modification times, so in a shared directory it would take the checkout's build for this one's.
    const root = rootOf(site);
    const [usual] = await ignoredAmong(site, root === undefined ? [] : [join(root, "target/")]);
    const target = usual === undefined ? join(site.scratch, "target") : join(site.path, usual.slice(0, -1));
    const variables = { CARGO_TARGET_DIR: target, CARGO_BUILD_BUILD_DIR: target };
    if (!site.isSandboxed) return variables;
    const home = join(site.scratch, "cargo");
    await once(site, "cargo-home", "seeded", () => seedHome(site, home));
    return { ...variables, CARGO_HOME: home };
  },

  async install(site) {
    const lockfiles = packages(site).map((directory) => join(directory, "Cargo.lock"));
    const steps = await copyIgnored(site, "cargo", lockfiles);
    if (findProgram(site.shell, "cargo") === undefined || !usesExternalCrates(site)) return { steps };
    const { ok } = await site.run(["cargo", "fetch", "--locked"], { variables: { CARGO_NET_RETRY: "0" } });
    return { steps: [...steps, ok ? "Ran cargo fetch" : "Could not fetch all crates"] };
  },
};
