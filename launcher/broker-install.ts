/** Downloads and verifies nats-server for `cotal broker install`. A failure leaves the installed binary unchanged. */
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { fetchBounded } from "../shared/core/fetch.ts";
import { ErrorCode, notExecuted, toCotalError } from "../shared/core/contract/errors.ts";
import { brokerVersion } from "./broker-binary.ts";

/** The release that CI tests. */
export const RECOMMENDED_BROKER = "2.15.1";
export const RELEASES_URL = "https://github.com/nats-io/nats-server/releases/download";

/** Used because the nats-server in Debian's stable suite is too old. This suite's build also runs on Debian 12. */
const DEBIAN_SUITE = "forky";
const DEBIAN_KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";
const ARCHITECTURES: Readonly<Record<string, string>> = { x64: "amd64", arm64: "arm64" };
const MAX_DOWNLOAD_BYTES = 100 * 1024 * 1024;
const TIMEOUT_MS = 300_000;

/** Unpacks a verified binary into an empty folder and returns its path. */
export type BrokerSource = (folder: string) => Promise<string>;

/** Returns the installed version. */
export async function installBroker(source: BrokerSource, destination: string): Promise<string> {
  mkdirSync(dirname(destination), { recursive: true });
  // On the destination's file system, so that the rename is atomic.
  const folder = mkdtempSync(`${destination}-download-`);
  try {
    const path = await source(folder);
    const version = await brokerVersion({ path, from: "installed" });
    renameSync(path, destination);
    return version;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Returns the name of a release archive, without its extension. */
export function releaseName(version: string, platform: string, arch: string): string {
  const architecture = ARCHITECTURES[arch];
  if (architecture !== undefined && ["linux", "darwin"].includes(platform)) {
    return `nats-server-v${version}-${platform}-${architecture}`;
  }
  throw notExecuted(
    ErrorCode.Unimplemented,
    `cannot install nats-server for ${platform} on ${arch}`,
    "install it yourself, and put it on PATH or set NATS_SERVER_BIN",
  );
}

/** The NATS project's release, checked against the checksums published with it. */
export function releaseSource(version: string, releasesUrl: string): BrokerSource {
  return async (folder) => {
    const name = releaseName(version, process.platform, process.arch);
    const file = `${name}.tar.gz`;
    const base = `${releasesUrl.replace(/\/$/, "")}/v${version}`;
    const checksums = (await download(`${base}/SHA256SUMS`)).toString().split(/\r?\n/);
    const archive = await download(`${base}/${file}`);
    if (!checksums.includes(`${createHash("sha256").update(archive).digest("hex")}  ${file}`)) {
      throw notExecuted(ErrorCode.FailedPrecondition, `${file} does not match its checksum`, "download it again");
    }
    writeFileSync(join(folder, file), archive);
    await run(folder, "tar", ["-xzf", file, "--no-same-owner", `${name}/nats-server`]);
    return join(folder, name, "nats-server");
  };
}

export const hasDebianKeyring = (): boolean => existsSync(DEBIAN_KEYRING);

/** Debian's build, whose signature apt verifies. It uses package lists of its own, so the system is not changed. */
export const debianSource: BrokerSource = async (folder) => {
  const query = ["indextargets", "--no-release-info", "--format", "$(REPO_URI)", "Component: main"];
  const mirrors = (await run(folder, "apt-get", query)).split("\n");
  const mirror = mirrors.find((url) => url.endsWith("/debian/")) ?? "https://deb.debian.org/debian/";
  mkdirSync(join(folder, "lists", "partial"), { recursive: true });
  writeFileSync(join(folder, "sources.list"), `deb [signed-by=${DEBIAN_KEYRING}] ${mirror} ${DEBIAN_SUITE} main\n`);
  const options = [
    `Dir::Etc::SourceList=${join(folder, "sources.list")}`,
    "Dir::Etc::SourceParts=/dev/null",
    `Dir::State::Lists=${join(folder, "lists")}`,
    `Dir::Cache=${folder}`,
    "Acquire::Retries=3",
  ].flatMap((option) => ["-o", option]);
  await run(folder, "apt-get", [...options, "-qq", "update"]);
  await run(folder, "apt-get", [...options, "-qq", "download", "nats-server"]);
  const packages = readdirSync(folder).filter((name) => name.endsWith(".deb"));
  await run(folder, "dpkg-deb", ["--extract", ...packages, "."]);
  const inSbin = join(folder, "usr/sbin/nats-server");
  return existsSync(inSbin) ? inSbin : join(folder, "usr/bin/nats-server");
};

async function download(url: string): Promise<Buffer> {
  try {
    const response = await fetchBounded(new URL(url), { signal: AbortSignal.timeout(TIMEOUT_MS) }, MAX_DOWNLOAD_BYTES);
    if (!response.ok) throw new Error(`HTTP ${response.status}`);
    return Buffer.from(await response.arrayBuffer());
  } catch (thrown) {
    const { message } = toCotalError((thrown as Error).cause ?? thrown);
    throw notExecuted(ErrorCode.Unavailable, `cannot download ${url}: ${message}`, "try --mirror URL or --from debian");
  }
}

async function run(cwd: string, program: string, args: readonly string[]): Promise<string> {
  try {
    return (await promisify(execFile)(program, args, { cwd, timeout: TIMEOUT_MS })).stdout;
  } catch (thrown) {
    const { code, stderr = "" } = thrown as { code?: unknown; stderr?: string };
    const cause = code === "ENOENT" ? "it is not installed" : stderr.trim().split("\n").at(-1);
    throw notExecuted(ErrorCode.Unavailable, `${program} failed: ${cause}`, "choose another source with --from");
  }
}
