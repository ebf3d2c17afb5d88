/*
 * Links `node_modules/.bin/node`, which npm scripts and the CLI use, to a Node that can run the TypeScript source: the
 * machine's own if it is new enough, and otherwise a pinned build. This file itself runs on Node 20.
 */
import { execFile, execFileSync, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { unescape } from "node:querystring";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

const MIN_MAJOR = 24;
const STALL_MS = 10_000;
const CONDA_MS = 180_000;
const MAX_BYTES = 256 * 1024 * 1024;

/** @typedef {Record<string, string>} ByPlatform */
/** @typedef {{ version: string, archives: ByPlatform, condaPackages?: ByPlatform }} Release */

/** @type {Release} */
const RELEASE = {
  version: "24.21.0",
  // SHA-256 of each .tar.gz, as in the release's SHASUMS256.txt.
  archives: {
    "darwin-arm64": "bed7eea5325e1108f32ce5228ddd6a5f0f08a499ee42aa7442aea583702f6057",
    "darwin-x64": "1462cb3b3046b815cf8ea436d3da450ec1a9f11dac7e5a46b0ada5305d7e8097",
    "linux-arm64": "724282c3b43aec998aa9527380465b45d229e021b58035f5f4f63095eabfe5d5",
    "linux-x64": "6e1db87ef58b8819e5d5402eff1536491b18edd8eb7bee5ef7897876e88dc5ff",
  },
  condaPackages: { "linux-x64": fileURLToPath(new URL("node-linux-x64.txt", import.meta.url)) },
};

/**
 * Returns the link's path, or `undefined` after explaining why there is no suitable Node.
 * @param {string} root
 */
export async function installNode(root, { own = process.execPath, release = RELEASE, note = console.error } = {}) {
  const link = join(root, "node_modules", ".bin", "node");
  if (isNewEnough(link)) return link;
  // npm removes unknown folders from node_modules, unless they are hidden.
  const node = isNewEnough(own) ? own : await download(join(root, "node_modules", ".node"), release, note);
  if (node === undefined) {
    note(`Could not install Node for ${platform()}. A checkout needs Node ${MIN_MAJOR} or newer on PATH.`);
    return undefined;
  }
  // Links need privileges there.
  if (process.platform === "win32") return node;
  mkdirSync(dirname(link), { recursive: true });
  rmSync(link, { force: true });
  symlinkSync(node === own ? own : relative(dirname(link), node), link);
  return link;
}

const platform = () => `${process.platform}-${process.arch}`;

/** @param {string} node */
function isNewEnough(node) {
  return Number(/^v(\d+)\./.exec(spawnSync(node, ["--version"], { encoding: "utf8" }).stdout)?.[1]) >= MIN_MAJOR;
}

/**
 * @param {string} folder
 * @param {Release} release
 * @param {(text: string) => void} note
 */
async function download(folder, { version, archives, condaPackages }, note) {
  const name = `node-v${version}-${platform()}`;
  const mirror = process.env.NODEJS_ORG_MIRROR?.replace(/\/$/, "");
  const url = `${mirror || "https://nodejs.org/dist"}/v${version}/${name}.tar.gz`;
  const archive = archives[platform()];
  const packages = condaPackages?.[platform()];
  const node = join(folder, "bin", "node");
  /** @param {Buffer} bytes */
  const save = (bytes) => {
    mkdirSync(dirname(node));
    writeFileSync(node, bytes, { mode: 0o755 });
  };
  const sources = [
    {
      pin: archive,
      // A mirror's URL may contain a password.
      from: mirror ? "NODEJS_ORG_MIRROR" : url,
      install: async () => save(extract(verify(await fetchFile(url), archive), name, folder)),
    },
    { pin: packages, from: "conda-forge, with micromamba", install: () => installFromConda(packages ?? "", folder) },
  ];
  for (const { from, install } of sources.filter(({ pin }) => pin !== undefined)) {
    note(`Downloading Node ${MIN_MAJOR} from ${from}.`);
    try {
      rmSync(folder, { recursive: true, force: true });
      mkdirSync(folder, { recursive: true });
      await install();
      if (isNewEnough(node)) return node;
      note("That failed: it does not run on this system.");
    } catch (thrown) {
      // `fetch` gives its reason, such as an unknown host, only as the cause.
      const reason = thrown instanceof Error && thrown.cause instanceof Error ? thrown.cause : thrown;
      note(`That failed: ${String(reason)}.`);
    }
  }
  rmSync(folder, { recursive: true, force: true });
  return undefined;
}

/**
 * @param {string} packages A file that lists every package with its SHA-256.
 * @param {string} folder
 */
async function installFromConda(packages, folder) {
  rmSync(folder, { recursive: true });
  const flags = ["--yes", "--quiet", "--override-channels", "--channel", "conda-forge", "--no-deps"];
  await promisify(execFile)("micromamba", ["create", ...flags, "--file", packages, "--prefix", folder], {
    timeout: CONDA_MS,
  });
  // Its other programs, such as npm and openssl, must not replace the machine's.
  for (const name of readdirSync(join(folder, "bin"))) if (name !== "node") rmSync(join(folder, "bin", name));
}

/** @param {string} address */
async function fetchFile(address) {
  const url = new URL(address);
  const login = Buffer.from(`${unescape(url.username)}:${unescape(url.password)}`).toString("base64");
  /** @type {Record<string, string>} */
  const headers = url.username === "" ? {} : { authorization: `Basic ${login}` };
  // `fetch` refuses a URL with a password, and quotes it in the error.
  url.username = "";
  url.password = "";

  const send = await chooseFetch();
  const stalled = new AbortController();
  const timer = setTimeout(() => stalled.abort(new Error(`no data arrived for ${STALL_MS / 1000} s`)), STALL_MS);
  try {
    const { status, body } = await send(url, { headers, signal: stalled.signal });
    if (status !== 200) throw new Error(`HTTP ${status}`);
    const chunks = [];
    let size = 0;
    for await (const chunk of body ?? []) {
      timer.refresh();
      size += chunk.length;
      if (size > MAX_BYTES) throw new Error("the download is too large");
      chunks.push(chunk);
    }
    return Buffer.concat(chunks);
  } finally {
    clearTimeout(timer);
    // Closes the connection of a response that was not read.
    stalled.abort();
  }
}

/**
 * The `fetch` of Node 20 cannot use a proxy. That of undici can, but `npm ci --omit=dev` does not install it.
 * @returns {Promise<(url: URL, init: { headers: Record<string, string>, signal: AbortSignal }) =>
 *   Promise<{ status: number, body: AsyncIterable<Uint8Array> | null }>>}
 */
async function chooseFetch() {
  if (!process.env.HTTPS_PROXY && !process.env.https_proxy) return fetch;
  const undici = await import("undici").catch(() => {
    throw new Error("a download through HTTPS_PROXY needs the development dependencies; run npm ci --include=dev");
  });
  return (url, init) => undici.fetch(url, { ...init, dispatcher: new undici.EnvHttpProxyAgent() });
}

/**
 * @param {Buffer} archive
 * @param {string} top The archive's top-level folder.
 * @param {string} cwd
 */
function extract(archive, top, cwd) {
  const file = join(cwd, "node.tar.gz");
  writeFileSync(file, archive);
  const binary = execFileSync("tar", ["-xzOf", file, `${top}/bin/node`], { maxBuffer: MAX_BYTES });
  rmSync(file);
  return binary;
}

/**
 * @param {Buffer} bytes
 * @param {string} checksum
 */
function verify(bytes, checksum) {
  if (createHash("sha256").update(bytes).digest("hex") === checksum) return bytes;
  throw new Error("the download does not match its pinned checksum");
}
