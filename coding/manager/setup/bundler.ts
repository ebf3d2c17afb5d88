/** Ruby projects that have a Gemfile. */
import { delimiter, isAbsolute, join, relative } from "node:path";
import { parse as parseYaml } from "yaml";
import { z } from "zod";
import { findProgram, isInCheckout, nearestOf, projectDirectories, readText } from "../../setup/files.ts";
import type { Ecosystem, Site, Variables } from "../../setup/site.ts";
import { unlessFailing } from "../../../shared/core/files.ts";
import { copyUntracked } from "./run.ts";

/** Matches `Gemfile`, and its other name `gems.rb`. */
const MANIFEST = /^(?:Gemfile|gems\.rb)$/;
/** Manifests and lockfiles, such as `Gemfile.lock` and `sample.gemspec`. */
const BUNDLER_FILES = /^(?:Gemfile(?:\.lock)?|gems\.(?:rb|locked)|.+\.gemspec)$/;
/** Bundler's settings, as in `app/.bundle/config`. They may hold the checkout's path. */
const SETTINGS_FILE = String.raw`(?:^|/)\.bundle/config$`;
/** Bundler's settings, its usual places for gems, and lockfiles, which libraries often ignore. */
const LOCAL_FILES = [".bundle", "vendor/bundle", "vendor/cache", "Gemfile.lock", "gems.locked"];

const Settings = z.object({ BUNDLE_PATH: z.string().optional() }).catch({});

/** A repository without Ruby code may have a Gemfile for a tool, such as Jekyll or CocoaPods. */
const projects = (site: Site): string[] =>
  site.tracked.some((path) => path.endsWith(".rb")) ? projectDirectories(site, MANIFEST) : [];

/** Returns the directory in the checkout that the user has chosen for a project's gems, relative to the root. */
function configuredPath(site: Site, project: string): string[] {
  const text = readText(site.repository, join(project, ".bundle/config"));
  const path = Settings.parse(unlessFailing((): unknown => parseYaml(text))).BUNDLE_PATH ?? site.shell["BUNDLE_PATH"];
  if (!path) return [];
  if (!isAbsolute(path)) return [join(project, path)];
  return isInCheckout(site, path) ? [relative(site.repository, path)] : [];
}

/** Makes new gems go into the worktree's scratch directory instead of among the user's, which stay visible. */
async function ownGemHome(site: Site): Promise<Variables> {
  // An empty value hides that of an earlier setup.
  const variables = { GEM_HOME: site.shell["GEM_HOME"] ?? "", GEM_PATH: site.shell["GEM_PATH"] ?? "" };
  const { ok, stdout } = await site.run([findProgram(site.shell, "ruby") ?? "ruby", "-e", "puts Gem.dir, Gem.path"], {
    variables,
  });
  const [usersHome, ...searched] = stdout.trim().split("\n");
  if (!ok || !usersHome || usersHome.includes(delimiter)) return {};
  const home = join(site.scratch, "gems");
  return {
    GEM_HOME: home,
    GEM_PATH: [home, ...searched].join(delimiter),
    // `bundle exec` finds programs only in GEM_HOME and on PATH.
    PATH: [home, usersHome].map((directory) => join(directory, "bin")).join(delimiter),
  };
}

export const bundler: Ecosystem = {
  files: BUNDLER_FILES,

  variables: (site) =>
    site.isSandboxed && projects(site).length > 0 ? { BUNDLE_USER_CACHE: join(site.scratch, "bundler") } : {},

  async install(site) {
    const all = projects(site);
    const local = all.flatMap((each) => [
      ...LOCAL_FILES.map((name) => join(each, name)),
      ...configuredPath(site, each),
    ]);
    const steps = await copyUntracked(site, "bundler", local, SETTINGS_FILE);
    const project = nearestOf(site, all);
    if (project === undefined || findProgram(site.shell, "bundle") === undefined) return { steps };

    const variables = await ownGemHome(site);
    const options = { cwd: join(site.path, project), variables };
    if ((await site.run(["bundle", "check"], options)).ok) return { steps, variables };
    const hasInstalled = async (...args: string[]): Promise<boolean> =>
      (await site.run(["bundle", "install", ...args], options)).ok;
    // `bundle exec` refuses to run with other versions, so a failure here cannot make tests pass.
    const ok = (await hasInstalled("--local")) || (await hasInstalled("--retry=0"));
    return { steps: [...steps, ok ? "Ran bundle install" : "Could not run bundle install"], variables };
  },
};
