/** Installs the package into an empty project as a user would. */
import { cpSync, existsSync, mkdirSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { pathToFileURL } from "node:url";
import { execa } from "execa";
import { certificateEnv } from "../harness/certificates.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { withFileLock } from "../../../shared/core/keys/file-lock.ts";
import { BUILD_DIRECTORY } from "./programs.ts";

const ROOT = join(import.meta.dirname, "..", "..", "..");

export type Project = {
  readonly directory: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Runs a program in the project and returns its standard output. Rejects if it fails. */
  readonly run: (program: string, ...args: string[]) => Promise<string>;
};

/** The environment of a user's shell, without what npm scripts and the test runner add. */
export function userEnv(): Record<string, string | undefined> {
  const added =
    /^(?:COTAL_|VITEST|NATS_SERVER_BIN$|FORCE_COLOR$|NODE(?:_OPTIONS|_ENV|_PATH|_COMPILE_CACHE)?$|npm_(?!config_)|npm_config_(?:local_prefix|loglevel)$)/;
  const path = (process.env["PATH"] ?? "").split(delimiter).filter((entry) => !entry.includes("node_modules"));
  return {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !added.test(name))),
    ...certificateEnv(),
    PATH: path.join(delimiter),
    npm_config_prefer_offline: "true",
    npm_config_audit: "false",
  };
}

export function projectAt(directory: string): Project {
  const own = { ...userEnv(), COTAL_STATE: join(directory, "state") };
  // A build includes the broker that the other tests use, instead of downloading one.
  const envs = { npm: { ...own, NATS_SERVER_BIN: process.env["NATS_SERVER_BIN"] }, npx: own };
  // Only npm connects to another host.
  const env = { ...own, NODE_EXTRA_CA_CERTS: undefined };
  const run: Project["run"] = async (program, ...args) => {
    const options = {
      cwd: directory,
      env: program === "npm" || program === "npx" ? envs[program] : env,
      extendEnv: false,
    };
    return (await execa(program, args, options)).stdout;
  };
  return { directory, env, run };
}

/** Copies the working tree, uncommitted changes included, so that building leaves the checkout untouched. */
async function copyCheckout(scratch: string): Promise<Project> {
  const copy = projectAt(join(scratch, "checkout"));
  const files = await projectAt(ROOT).run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard");
  for (const file of files.split("\0")) {
    if (file !== "" && existsSync(join(ROOT, file))) cpSync(join(ROOT, file), join(copy.directory, file));
  }
  return copy;
}

/** Runs `npm pack` under `scratch` and returns the tarball's path. */
export async function packTarball(scratch: string): Promise<string> {
  const { directory, run } = await copyCheckout(scratch);
  symlinkSync(join(ROOT, "node_modules"), join(directory, "node_modules"));
  const output = await run("npm", "pack");
  return join(directory, output.slice(output.lastIndexOf("\n") + 1));
}

/** Returns the path of a file or directory that the test files of a run share. The first to ask for it creates it. */
function createOnce(build: string, name: string, create: () => Promise<string>): Promise<string> {
  const path = join(build, name);
  const held = () => new CotalError(ErrorCode.Unavailable, `another test file is still creating ${name}`);
  return withFileLock({ path: `${path}.lock`, waitMs: 600_000, held }, async () => {
    if (existsSync(path)) return path;
    copyTree(await create(), `${path}.tmp`);
    renameSync(`${path}.tmp`, path);
    return path;
  });
}

/** The links in `node_modules/.bin` stay relative, so that they point into the copy. */
const copyTree = (from: string, to: string): void => cpSync(from, to, { recursive: true, verbatimSymlinks: true });

/** Like `packTarball`, but packs only once for all the test files of a run. */
export function sharedTarball(scratch: string): Promise<string> {
  const build = process.env[BUILD_DIRECTORY];
  return build === undefined ? packTarball(scratch) : createOnce(build, "cotal.tgz", () => packTarball(scratch));
}

/** Creates a project under `scratch` with the tarball installed. A run installs it once, and copies the unused result. */
export async function projectWithTarball(scratch: string): Promise<Project> {
  const install = async () => installInEmptyProject(scratch, await sharedTarball(scratch));
  const build = process.env[BUILD_DIRECTORY];
  if (build === undefined) return install();
  const installed = await createOnce(build, "installed", async () => (await install()).directory);
  const project = projectAt(join(scratch, "project"));
  if (!existsSync(project.directory)) copyTree(installed, project.directory);
  return project;
}

/** Commits the working tree to a new repository under `scratch` and returns its URL. */
export async function createGitUrl(scratch: string): Promise<string> {
  return commitToRepository((await copyCheckout(scratch)).directory);
}

/** Makes the directory a Git repository with one commit, and returns its URL. */
export async function commitToRepository(directory: string): Promise<string> {
  const { run } = projectAt(directory);
  await run("git", "init");
  await run("git", "add", ".");
  await run(
    "git",
    "-c",
    "user.name=Test",
    "-c",
    "user.email=test@example.com",
    "commit",
    "--no-gpg-sign",
    "-m",
    "Test",
  );
  return `git+${pathToFileURL(directory).href}`;
}

/** Creates an empty project under `scratch` and runs `npm install` there. */
export async function installInEmptyProject(scratch: string, source: string): Promise<Project> {
  const project = projectAt(join(scratch, "project"));
  mkdirSync(project.directory);
  writeFileSync(join(project.directory, "package.json"), JSON.stringify({ private: true, type: "module" }));
  await project.run("npm", "install", source);
  return project;
}

/** Creates a project under `scratch` with `cotal-client` installed. A run packs it only once. */
export async function projectWithClient(scratch: string): Promise<Project> {
  const pack = () => projectAt(ROOT).run("npm", "run", "--silent", "pack:client", "--", "--out", scratch);
  const build = process.env[BUILD_DIRECTORY];
  const tarball = await (build === undefined ? pack() : createOnce(build, "cotal-client.tgz", pack));
  return installInEmptyProject(scratch, tarball);
}
