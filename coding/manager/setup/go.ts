/** Go modules. Go's caches are addressed by content, so a worktree shares the user's unless it has a sandbox. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { isWithin } from "../../../shared/core/paths.ts";
import { enclosing, findProgram, nearestOf, projectDirectories } from "../../setup/files.ts";
import { copyIgnored } from "./run.ts";
import type { Ecosystem, Site, Variables } from "../../setup/site.ts";

/** Matches `go.mod`. */
const MANIFEST = /^go\.mod$/;
/** Matches `go.mod`, `go.sum` and `go.work`. */
const GO_FILES = /^go\.(?:mod|sum|work)$/;

const modules = (site: Site): string[] =>
  findProgram(site.shell, "go") === undefined ? [] : projectDirectories(site, MANIFEST);

async function goSettings(site: Site, names: readonly string[], variables: Variables = {}): Promise<string[]> {
  const { ok, stdout } = await site.run(["go", "env", ...names], { variables: { ...variables, GOTOOLCHAIN: "local" } });
  return ok ? stdout.split("\n") : [];
}

export const go: Ecosystem = {
  files: GO_FILES,

  async variables(site) {
    if (!site.isSandboxed || modules(site).length === 0) return {};
    const names = ["GOMODCACHE", "GOPROXY", "GOFLAGS", "GONOPROXY", "GOPATH"];
    // An empty value hides that of an earlier setup.
    const own = Object.fromEntries(names.map((name) => [name, site.shell[name] ?? ""]));
    const [cache, proxy, flags = "", privateModules] = await goSettings(site, names, own);
    const local = cache ? [pathToFileURL(join(cache, "cache/download")).href] : [];
    return {
      GOPATH: join(site.scratch, "go"),
      GOCACHE: join(site.scratch, "go/build"),
      GOMODCACHE: join(site.scratch, "go/pkg/mod"),
      // Without this flag, the cache's directories are read-only and could not be deleted.
      GOFLAGS: `${flags} -modcacherw`.trim(),
      // Private modules must come from the user's cache too, but their names must not reach a public proxy.
      GOPROXY: [...local, privateModules && proxy !== "off" ? "direct" : proxy || "direct"].join(","),
      GONOPROXY: "none",
    };
  },

  async install(site) {
    const all = modules(site);
    if (all.length === 0) return {};
    const workspaces = enclosing(site).flatMap((above) => [join(above, "go.work"), join(above, "go.work.sum")]);
    const steps = await copyIgnored(site, "go", workspaces);
    const module = nearestOf(site, all);
    if (module === undefined || !existsSync(join(site.path, module, "go.sum"))) return { steps };
    // Unlike `go mod download`, this fetches only what the tests import.
    const { ok } = await site.run(["go", "list", "-deps", "-test", "./..."], { cwd: join(site.path, module) });
    return { steps: [...steps, ok ? "Fetched the Go modules" : "Could not fetch all Go modules"] };
  },

  async leaks(site) {
    if (modules(site).length === 0) return [];
    const [file = ""] = await goSettings(site, ["GOWORK"]);
    const isOwn = ["", "off"].includes(file) || isWithin(site.path, file);
    return isOwn ? [] : [`Go uses the workspace ${file}, which is outside the worktree.`];
  },
};
