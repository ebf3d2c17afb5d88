/** Finds the Node projects of a repository, their packages, and the package manager that works for the user. */
import { existsSync } from "node:fs";
import { join, normalize, relative } from "node:path";
import { RE2JS } from "re2js";
import { parse as parseYaml } from "yaml";
import { z } from "zod";
import { parseJson } from "../../shared/core/contract/json.ts";
import { findProgram, nearestOf, projectDirectories, readText, trackedFiles, upwards } from "./files.ts";
import type { Site, Variables } from "./site.ts";

/** Matches `package.json`. */
const MANIFEST = /^package\.json$/;
/** The start of a pattern that excludes, as in `!packages/old`. */
const NEGATION = /^!/;
/** A wildcard or punctuation mark in a pattern such as `packages/{a,b}-*`. */
const GLOB_TOKEN = /\*\*\/|[^\w/]/gu;
/** Matches `yarn@4.1.0`, but not `yarn@1.22.22`. */
const YARN_2_OR_LATER = /^yarn@(?!1\.)/;

const Strings = z.record(z.string(), z.string()).catch({});
const Patterns = z.array(z.string().max(200)).max(1000);
const Workspaces = z
  .union([Patterns, z.object({ packages: Patterns }).transform(({ packages }) => packages)])
  .catch([]);
const Manifest = z.looseObject({
  name: z.string().catch(""),
  packageManager: z.string().catch(""),
  workspaces: Workspaces,
  scripts: Strings,
  dependencies: Strings,
  devDependencies: Strings,
  optionalDependencies: Strings,
  peerDependencies: Strings,
});
export type Manifest = z.infer<typeof Manifest>;

/** `markers` are the files in `node_modules` that show which tool installed it. */
export const TOOLS = {
  pnpm: { lockfiles: ["pnpm-lock.yaml"], markers: [".modules.yaml"] },
  yarn: { lockfiles: ["yarn.lock"], markers: [".yarn-integrity", ".yarn-state.yml"] },
  bun: { lockfiles: ["bun.lock", "bun.lockb"], markers: [] },
  npm: { lockfiles: ["npm-shrinkwrap.json", "package-lock.json"], markers: [".package-lock.json"] },
} as const;
export type Tool = keyof typeof TOOLS;
export type PackageManager = { readonly tool: Tool; readonly command: readonly string[] };

/** Directories are relative to the root of the repository. */
export type Package = { readonly directory: string; readonly manifest: Manifest };
/** `packages` starts with the one at `root`. */
export type NodeProject = PackageManager & { readonly root: string; readonly packages: readonly Package[] };

export const readManifest = (root: string, directory: string): Manifest =>
  Manifest.safeParse(parseJson(readText(root, join(directory, "package.json")))).data ?? Manifest.parse({});

export const dependenciesOf = (manifest: Manifest): Record<string, string> => ({
  ...manifest.optionalDependencies,
  ...manifest.devDependencies,
  ...manifest.dependencies,
});

/**
 * Returns a test for whether a directory is a package of the workspace at `directory`. The patterns can come from someone
 * else's pull request, so they are matched with RE2, which takes linear time.
 */
function membership(root: string, directory: string): (member: string) => boolean {
  const patterns = [...readManifest(root, directory).workspaces];
  try {
    patterns.push(...Workspaces.parse(parseYaml(readText(root, join(directory, "pnpm-workspace.yaml")))));
  } catch {
    // The package manager reports the syntax error.
  }
  const wildcards: Variables = { "**/": "(?:.*/)?", "*": "[^/]*", "?": "[^/]", "{": "(?:", ",": "|", "}": ")" };
  const rules = patterns.flatMap((pattern) => {
    const glob = normalize(`${pattern.replace(NEGATION, "")}/`);
    const source = glob.replaceAll(GLOB_TOKEN, (token) => wildcards[token] ?? RE2JS.quote(token));
    try {
      return [{ isNegated: pattern.startsWith("!"), expression: RE2JS.compile(source) }];
    } catch {
      return [];
    }
  });
  return (member) => {
    const matching = rules.filter(({ expression }) => expression.matches(`${relative(directory, member)}/`));
    return member !== directory && matching.length > 0 && !matching.some(({ isNegated }) => isNegated);
  };
}

/** Returns the root of the workspace to which a package belongs, or else its own directory. */
export const workspaceRoot = (root: string, directory: string): string =>
  upwards(directory).find((above) => above !== directory && membership(root, above)(directory)) ?? directory;

/** `source` has the project's tracked files, and `checkout` has what the user installed. */
export function choosePackageManager(source: string, checkout: string, shell: NodeJS.ProcessEnv): PackageManager {
  const tools = Object.keys(TOOLS) as Tool[];
  const declared = tools.find((tool) => readManifest(source, ".").packageManager.startsWith(`${tool}@`));
  const locked = tools.filter((tool) => TOOLS[tool].lockfiles.some((name) => existsSync(join(source, name))));
  const installed = tools.filter((tool) =>
    TOOLS[tool].markers.some((name) => existsSync(join(checkout, "node_modules", name))),
  );
  const has = (program: string): boolean => findProgram(shell, program) !== undefined;
  if (declared !== undefined && has(declared)) return { tool: declared, command: [declared] };
  if ((declared === "pnpm" || declared === "yarn") && !installed.includes("npm") && has("corepack"))
    return { tool: declared, command: ["corepack", declared] };
  const configured: Tool[] = existsSync(join(source, "pnpm-workspace.yaml")) ? ["pnpm"] : [];
  const likely = [
    ...installed.filter((tool) => locked.includes(tool)),
    // Another tool would install other versions than the lockfile's. Only npm also reads that of Yarn.
    ...locked.filter((tool) => tool !== "yarn" || !installed.includes("npm")),
    ...installed,
    ...locked,
    ...configured,
  ];
  const tool = likely.find(has) ?? "npm";
  return { tool, command: [tool] };
}

/** Lists the projects around the directory where commands run, and any other that the user has installed. */
export function nodeProjects(site: Site): NodeProject[] {
  const directories = projectDirectories(site, MANIFEST);
  const nearest = nearestOf(site, directories);
  const isInstalled = (directory: string): boolean =>
    ["node_modules", ".pnp.cjs"].some((name) => existsSync(join(site.repository, directory, name)));
  const all = trackedFiles(site, MANIFEST)
    .filter((path) => !path.includes("node_modules/"))
    .map((path) => join(path, ".."));
  const wanted = directories.filter((directory) => directory === nearest || isInstalled(directory));
  const projects: NodeProject[] = [];
  for (const directory of wanted) {
    if (projects.some(({ packages }) => packages.some((each) => each.directory === directory))) continue;
    const root = workspaceRoot(site.path, directory);
    const packages = [root, ...all.filter(membership(site.path, root))].map((member) => ({
      directory: member,
      manifest: readManifest(site.path, member),
    }));
    const manager = choosePackageManager(join(site.path, root), join(site.repository, root), site.shell);
    projects.push({ root, packages, ...manager });
  }
  return projects;
}

export const isBerry = (site: Site, { tool, root, packages }: NodeProject): boolean =>
  tool === "yarn" &&
  (YARN_2_OR_LATER.test(packages[0]?.manifest.packageManager ?? "") ||
    existsSync(join(site.path, root, ".yarnrc.yml")));

/** Keeps a project's scripts from installing hooks or changing Git's settings, which a worktree shares with the user. */
export const withoutHookInstallers = (site: Site): Variables => ({
  HUSKY: "0",
  HUSKY_SKIP_INSTALL: "1",
  YORKIE_SKIP_INSTALL: "1",
  LEFTHOOK: "0",
  SKIP_INSTALL_SIMPLE_GIT_HOOKS: "1",
  GIT_CONFIG: join(site.scratch, "discarded.gitconfig"),
  COREPACK_ENABLE_AUTO_PIN: "0",
  COREPACK_ENABLE_DOWNLOAD_PROMPT: "0",
});
