/** Choosing and downloading the checkout's Node. The binaries are scripts that print a version. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { type Server, createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { execa } from "execa";
import { expect, onTestFinished, test, vi } from "vitest";
import { installNode } from "../../../scripts/install-node.js";
import { sha256, startMirror } from "../../support/http/mirror.ts";
import { writeFiles } from "../../support/changes/repository.ts";
import { userEnv } from "../../support/programs/installed-package.ts";

const PLATFORM = `${process.platform}-${process.arch}`;
const NAME = `node-v24.99.0-${PLATFORM}`;
const NODE = "#!/bin/sh\necho v24.99.0\n";

async function oldMachine() {
  const root = mkdtempSync(join(tmpdir(), "cotal-node-"));
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(root, { recursive: true });
  });
  writeFiles(root, { old: "#!/bin/sh\necho v20.19.0\n", [`${NAME}/bin/node`]: NODE });
  const archive = execFileSync("tar", ["-cz", "-C", root, NAME]);
  const mirror = await startMirror({ [`/v24.99.0/${NAME}.tar.gz`]: archive });
  vi.stubEnv("NODEJS_ORG_MIRROR", mirror.url);
  for (const name of ["HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"]) vi.stubEnv(name, undefined);
  const notes: string[] = [];
  const install = (pins: object, own = join(root, "old")) => {
    const release = { version: "24.99.0", archives: {}, ...pins };
    return installNode(root, { own, release, note: (text) => void notes.push(text) });
  };
  const pinned = { archives: { [PLATFORM]: sha256(archive) } };
  return { root, link: join(root, "node_modules/.bin/node"), archive, mirror, notes, install, pinned };
}

/** Returns the server's `host:port`. */
async function listen(server: Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("uses the machine's Node if it is new enough", async () => {
  const { link, mirror, install, pinned } = await oldMachine();
  await install(pinned, process.execPath);
  expect([realpathSync(link), mirror.requests]).toEqual([process.execPath, []]);
});

test("downloads the release once, and only installs it if it has the pinned checksum", async () => {
  const { link, mirror, notes, install, pinned } = await oldMachine();
  await install({ archives: { [PLATFORM]: sha256("another") } });
  expect([existsSync(link), notes[1]]).toEqual([false, expect.stringContaining("pinned checksum")]);
  expect([await install(pinned), await install(pinned)]).toEqual([link, link]);
  expect([execFileSync(link).toString(), mirror.requests.length]).toEqual(["v24.99.0\n", 2]);
});

test("without the release, tries conda-forge and nothing else", async () => {
  const { root, mirror, notes, install, pinned } = await oldMachine();
  vi.stubEnv("NODEJS_ORG_MIRROR", `${mirror.url}/missing`);
  vi.stubEnv("PATH", root);
  expect(await install({ ...pinned, condaPackages: { [PLATFORM]: "packages.txt" } })).toBeUndefined();
  expect(notes).toEqual(
    ["NODEJS_ORG_MIRROR", "HTTP 404", "conda-forge", "micromamba ENOENT", "needs Node 24 or newer on PATH"].map(
      (text) => expect.stringContaining(text),
    ),
  );
});

test("sends a mirror its password, and never prints it", async () => {
  const { link, archive, notes, install, pinned } = await oldMachine();
  const mirror = await listen(
    createServer(({ headers }, response) => {
      response.writeHead(headers.authorization === `Basic ${btoa("ann:hunter@2")}` ? 200 : 401).end(archive);
    }),
  );
  vi.stubEnv("NODEJS_ORG_MIRROR", `http://ann:hunter3@${mirror}`);
  expect([await install(pinned), notes[1]]).toEqual([undefined, expect.stringContaining("HTTP 401")]);
  vi.stubEnv("NODEJS_ORG_MIRROR", `http://ann:hunter%402@${mirror}`);
  expect(await install(pinned)).toBe(link);
  expect(notes.join()).not.toContain("hunter");
});

test("gives up on a mirror that does not answer", async () => {
  const { mirror, notes, install, pinned } = await oldMachine();
  vi.stubEnv("NODEJS_ORG_MIRROR", `${mirror.url}/silent`);
  expect([await install(pinned), notes[1]]).toEqual([undefined, expect.stringContaining("no data arrived for 10 s")]);
});

test("downloads through HTTPS_PROXY", async () => {
  const { link, mirror, install, pinned } = await oldMachine();
  const targets: string[] = [];
  const proxy = createServer().on("connect", ({ url }, client) => {
    targets.push(`http://${url}`);
    client.write("HTTP/1.1 200 OK\r\n\r\n");
    pipeline(client, connect(Number(new URL(mirror.url).port), "127.0.0.1"), client, () => undefined);
  });
  const address = `http://${await listen(proxy)}`;
  // The mirror of this test has no TLS.
  for (const name of ["HTTPS_PROXY", "http_proxy"]) vi.stubEnv(name, address);
  expect([await install(pinned), targets]).toEqual([link, [mirror.url]]);
});

test("the machine's Node downloads without the development dependencies, except through a proxy", async () => {
  const { root, link, mirror, pinned } = await oldMachine();
  cpSync(new URL("../../../scripts/install-node.js", import.meta.url), join(root, "install-node.mjs"));
  const options = JSON.stringify({ own: join(root, "old"), release: { version: "24.99.0", ...pinned } });
  const program = `import("./install-node.mjs").then(({ installNode }) => installNode(process.cwd(), ${options}))`;
  const install = (env = {}) =>
    execa("node", ["--eval", program], { cwd: root, env: { ...userEnv(), ...env }, extendEnv: false });
  expect((await install({ HTTPS_PROXY: mirror.url })).stderr).toContain("npm ci --include=dev");
  expect(mirror.requests).toEqual([]);
  await install();
  expect(execFileSync(link).toString()).toBe("v24.99.0\n");
});

test("on a platform without a build, says what to install instead of failing", async () => {
  const { notes, install } = await oldMachine();
  expect(await install({})).toBeUndefined();
  expect(notes).toEqual([expect.stringContaining("needs Node 24 or newer on PATH")]);
});
