/** Archives and restores the deployment's files in the checkout: its settings, certificates, tokens and personas. */
import { lstatSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, relative } from "node:path";
import { flushFolder } from "../../../shared/core/durable-files.ts";
import { CONTAINER_USER, type Checkout, setOwner } from "../checkout.ts";
import { EnvFile } from "../env-file.ts";
import { runProgram } from "../programs.ts";
import { FILES } from "../setup/answers.ts";
import { DESCRIPTION, GENERATED } from "../description.ts";
import { CLUSTER_KEYS } from "../generate/cluster-keys.ts";

const TLS_FOLDER = "deploy/tls";
const APPLICATION_OVERLAY = "deploy/application.yml";
const OWN_FILES = [
  ".env",
  "tracing.env",
  "docker-compose.override.yml",
  "deploy/ca.key",
  "deploy/forge",
  "deploy/personas",
  TLS_FOLDER,
  CLUSTER_KEYS,
  GENERATED.overlay,
  GENERATED.bases,
  GENERATED.folder,
  ...Object.values(FILES),
];
const OVERLAYS = [
  "alerts",
  "application",
  "broker-tls",
  "cluster",
  "forge",
  "images",
  "observability",
  "program",
  "public",
  "second-space",
  "space-daemons",
  "websocket",
];
/** These come with Cotal, so a backup's copy would replace that of a newer version. */
export const SHIPPED_FILES = [
  "docker-compose.yml",
  "deploy/personas/README.md",
  ...OVERLAYS.map((name) => `deploy/${name}.yml`),
];

/** Returns the files that `.env` names outside the checkout, which are left out. */
export async function archiveHostFiles(checkout: Checkout, archive: string): Promise<string[]> {
  const env = new EnvFile(checkout, ".env");
  const named = [...env.list("COMPOSE_FILE", ":"), ...env.list("NODE_EXTRA_CA_CERTS", "\n")];
  const inside = named.flatMap((path) => checkout.fromHostPath(path) ?? []);
  const files = [...new Set([...OWN_FILES, ...inside])].filter((file) => checkout.has(file));
  const excluded = ["--anchored", ...SHIPPED_FILES.map((file) => `--exclude=${file}`)];
  const command = ["tar", "-cf", archive, "-C", checkout.root, ...excluded, "--null", "--files-from=-"];
  await runProgram("archive the host's files", command, { input: files.join("\0") });
  return named.filter((path) => checkout.fromHostPath(path) === undefined);
}

/**
 * Returns the files that had other contents, which it has copied to the folder `aside` first. `formerRoot` is the path of
 * the checkout that was backed up.
 */
export async function restoreHostFiles(
  checkout: Checkout,
  { archive, formerRoot, aside }: { archive: string; formerRoot: string; aside: string },
): Promise<string[]> {
  const extract = (folder: string): Promise<string> =>
    runProgram("unpack the host's files", ["tar", "-xpf", archive, "--no-same-owner", "-C", folder]);
  const copy = mkdtempSync(join(tmpdir(), "cotal-host-"));
  try {
    await extract(copy);
    const entries = readdirSync(copy, { recursive: true, encoding: "utf8" });
    const replaced = entries.filter((file) => differs(join(copy, file), checkout.path(file)));
    if (checkout.has(DESCRIPTION) && !entries.includes(DESCRIPTION)) replaced.push(DESCRIPTION);
    for (const file of replaced) keepCopy(checkout, file, join(aside, file));
    removeDescription(checkout);
    await extract(checkout.root);
    // The broker and the token exchange read their keys as the containers' user.
    for (const file of entries)
      setOwner(checkout.path(file), dirname(file) === TLS_FOLDER ? CONTAINER_USER : checkout.owner);
    relocateSettings(checkout, formerRoot);
    return replaced;
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

/** The backup may be from before there was a description, and must then not be combined with the current one. */
function removeDescription(checkout: Checkout): void {
  const env = new EnvFile(checkout, ".env");
  env.removeFromList("COMPOSE_FILE", ":", GENERATED.overlay);
  env.save();
  for (const file of [...Object.values(GENERATED), DESCRIPTION])
    rmSync(checkout.path(file), { recursive: true, force: true });
}

function keepCopy(checkout: Checkout, file: string, copy: string): void {
  checkout.makeFolder(dirname(copy));
  writeFileSync(checkout.path(copy), readFileSync(checkout.path(file)), { mode: 0o600, flush: true });
  flushFolder(checkout.path(dirname(copy)));
  setOwner(checkout.path(copy), checkout.owner);
}

function differs(saved: string, current: string): boolean {
  const isFile = (path: string): boolean => lstatSync(path, { throwIfNoEntry: false })?.isFile() === true;
  return isFile(saved) && isFile(current) && !readFileSync(saved).equals(readFileSync(current));
}

/** Makes the paths in `.env` relative that led into the former checkout, or into the application around it. */
function relocateSettings(checkout: Checkout, formerRoot: string): void {
  if (formerRoot === checkout.hostRoot) return;
  const env = new EnvFile(checkout, ".env");
  const isApplication = env.list("COMPOSE_FILE", ":").some((file) => file.endsWith(APPLICATION_OVERLAY));
  const relocate = (path: string): string => {
    if (path.startsWith(`${formerRoot}/`)) return `./${relative(formerRoot, path)}`;
    return isApplication && path.startsWith(join(formerRoot, "../")) ? relative(formerRoot, path) : path;
  };
  for (const name of ["COMPOSE_FILE", "NODE_EXTRA_CA_CERTS"]) {
    const paths = env.get(name)?.split(":");
    if (paths !== undefined) env.set(name, paths.map(relocate).join(":"));
  }
  env.save();
}
