/** The places that nats-server is downloaded from, and how each download is verified. */
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { fetchBounded } from "../../shared/core/fetch.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../shared/core/contract/errors.ts";

/** The release that CI tests. */
export const RECOMMENDED_BROKER = "2.15.1";
/** SHA-256 of its archives, as in the release's `SHA256SUMS`. */
export const PINNED_CHECKSUMS: Readonly<Record<string, string>> = {
  "nats-server-v2.15.1-darwin-amd64": "3cba5976a4fbd022669d3401cab4147faeb2b4c079712c882edb9ae4e52feb06",
  "nats-server-v2.15.1-darwin-arm64": "ed0fe39222ec2e317c4d0e1a9cdc16c63ec523d94f9355d24a902a4db2655ffd",
  "nats-server-v2.15.1-linux-amd64": "bf5edc7b1ce98e885c368cb43a886eb148dc5d0551d99f3cf6141fb5e1954c70",
  "nats-server-v2.15.1-linux-arm64": "e2fbab4cad7d3c76e3052eb959570393c9d73ba756b70bf8e9eea61e9ae6d49c",
};
const RELEASES_URL = "https://github.com/nats-io/nats-server/releases/download";

/** Used because the nats-server in Debian's stable suite is too old. This suite's build also runs on Debian 12. */
const DEBIAN_SUITE = "forky";
const DEBIAN_KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";
const ARCHITECTURES: Readonly<Record<string, string>> = { x64: "amd64", arm64: "arm64" };
const MAX_DOWNLOAD_BYTES = 100 * 1024 * 1024;
const TIMEOUT_MS = 300_000;
/** A source that sends nothing for this long is unreachable. */
const STALL_MS = 10_000;

export type BrokerSource = {
  readonly description: string;
  /** Unpacks a verified binary into an empty folder and returns its path. Throws `unavailable` if it cannot get one. */
  readonly unpack: (folder: string) => Promise<string>;
};

/** The NATS project's release, then Debian's build where apt can verify it. */
export function defaultSources(env: NodeJS.ProcessEnv): BrokerSource[] {
  const debian = existsSync(DEBIAN_KEYRING) ? [debianSource] : [];
  if (debian.length > 0 && ARCHITECTURES[process.arch] === undefined) return debian;
  return [releaseSource(RECOMMENDED_BROKER, releasesUrl(env)), ...debian];
}

/** Requires https or loopback, because the checksums of a release that is not pinned come from the mirror too. */
export const isMirrorUrl = (text: string): boolean =>
  /^(?:https:\/\/[^/@]+|http:\/\/(?:localhost|127\.0\.0\.1)(?::\d+)?)(?:\/|$)/.test(text);

export function releasesUrl(env: NodeJS.ProcessEnv): string {
  const url = env["COTAL_BROKER_MIRROR"] || RELEASES_URL;
  if (isMirrorUrl(url)) return url;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    "COTAL_BROKER_MIRROR must be an https URL without a user name or password",
    "correct it, or unset it",
  );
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

/** The NATS project's release. A version that is not pinned is checked against the checksums published with it. */
export function releaseSource(
  version: string,
  url: string,
  { checksums = PINNED_CHECKSUMS, stallMs = STALL_MS } = {},
): BrokerSource {
  const name = releaseName(version, process.platform, process.arch);
  const file = `${name}.tar.gz`;
  const base = `${url.replace(/\/$/, "")}/v${version}`;
  const pinned = checksums[name];
  const published = async (): Promise<string | undefined> => {
    const lines = (await download(`${base}/SHA256SUMS`, stallMs)).toString().split(/\r?\n/);
    return lines.find((line) => line.endsWith(`  ${file}`))?.split(" ")[0];
  };
  return {
    description: `${base}/${file} (${pinned === undefined ? "checksum from the same server" : "pinned checksum"})`,
    unpack: async (folder) => {
      const checksum = pinned ?? (await published());
      const archive = await download(`${base}/${file}`, stallMs);
      if (createHash("sha256").update(archive).digest("hex") !== checksum) {
        const next = "try again, or choose another source with cotal broker install";
        throw notExecuted(ErrorCode.FailedPrecondition, `${file} does not match its checksum`, next);
      }
      writeFileSync(join(folder, file), archive);
      await run(folder, "tar", ["-xzf", file, "--no-same-owner", `${name}/nats-server`]);
      return join(folder, name, "nats-server");
    },
  };
}

export const debianSource: BrokerSource = {
  description: `Debian's signed build of nats-server (${DEBIAN_SUITE})`,
  unpack: unpackDebian,
};

/** apt verifies the signature. It uses package lists of its own, so the system is not changed. */
async function unpackDebian(folder: string): Promise<string> {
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
    "Acquire::Languages=none",
    "Acquire::Retries=1",
    `Acquire::http::Timeout=${STALL_MS / 1000}`,
    // By default, an unreachable mirror is only a warning.
    "APT::Update::Error-Mode=any",
  ].flatMap((option) => ["-o", option]);
  await run(folder, "apt-get", [...options, "-qq", "update"]);
  await run(folder, "apt-get", [...options, "-o", "Acquire::Retries=3", "-qq", "download", "nats-server"]);
  const packages = readdirSync(folder).filter((name) => name.endsWith(".deb"));
  await run(folder, "dpkg-deb", ["--extract", ...packages, "."]);
  const inSbin = join(folder, "usr/sbin/nats-server");
  return existsSync(inSbin) ? inSbin : join(folder, "usr/bin/nats-server");
}

async function download(url: string, stallMs: number): Promise<Buffer> {
  const abort = new AbortController();
  const abortAfter = (ms: number, why: string): NodeJS.Timeout =>
    setTimeout(() => abort.abort(new Error(`${why} ${ms / 1000} s`)), ms);
  const stall = abortAfter(stallMs, "nothing received for");
  const deadline = abortAfter(TIMEOUT_MS, "not finished after");
  try {
    const response = await fetchBounded(new URL(url), { signal: abort.signal }, MAX_DOWNLOAD_BYTES, () =>
      stall.refresh(),
    );
    if (!response.ok) throw new Error(`HTTP ${response.status}`);
    return Buffer.from(await response.arrayBuffer());
  } catch (thrown) {
    const { message } = toCotalError((thrown as Error).cause ?? thrown);
    throw notExecuted(ErrorCode.Unavailable, `cannot download ${url}: ${message}`);
  } finally {
    clearTimeout(stall);
    clearTimeout(deadline);
  }
}

async function run(cwd: string, program: string, args: readonly string[]): Promise<string> {
  try {
    return (await promisify(execFile)(program, args, { cwd, timeout: TIMEOUT_MS })).stdout;
  } catch (thrown) {
    const { code, stderr = "" } = thrown as { code?: unknown; stderr?: string };
    const cause =
      code === "ENOENT" ? "it is not installed" : (/^E: (.*)/m.exec(stderr)?.[1] ?? stderr.trim().split("\n").at(-1));
    throw notExecuted(ErrorCode.Unavailable, `${program} failed: ${cause}`);
  }
}
