/** Choosing and installing nats-server. The binaries are scripts that print a version. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { versionNotes } from "../../../cli/spaces/doctor/server-findings.ts";
import { findBroker } from "../../../launcher/broker-binary.ts";
import { releaseName } from "../../../launcher/broker-install.ts";
import { cli } from "../../support/cli.ts";
import { freePort } from "../../support/nats-server.ts";

const root = mkdtempSync(join(tmpdir(), "cotal-install-"));
afterAll(() => rmSync(root, { recursive: true }));

function binaryIn(name: string, version: string) {
  mkdirSync(join(root, name), { recursive: true });
  writeFileSync(join(root, name, "nats-server"), `#!/bin/sh\necho nats-server: v${version}\n`, { mode: 0o755 });
  return join(root, name);
}

test("prefers NATS_SERVER_BIN, a newer binary on PATH, the installed one, then npm's", () => {
  const [older, newer] = [binaryIn("older", "2.9.0"), binaryIn("newer", "2.100.0")];
  const from = (env: object) => findBroker({ XDG_DATA_HOME: root, ...env }).from;
  expect([from({}), from({ PATH: older }), from({ PATH: newer })]).toEqual(["npm", "npm", "PATH"]);
  binaryIn("cotal", "2.15.1");
  expect([from({}), from({ PATH: older }), from({ PATH: newer })]).toEqual(["installed", "installed", "PATH"]);
  expect(from({ PATH: newer, NATS_SERVER_BIN: join(older, "nats-server") })).toBe("NATS_SERVER_BIN");
});

test("installs a release only if it matches its checksum", async () => {
  const name = releaseName("2.99.0", process.platform, process.arch);
  binaryIn(name, "2.99.0");
  const archive = execFileSync("tar", ["-cz", "-C", root, name]);
  const files = new Map<string | undefined, string | Buffer>([
    ["/v2.99.0/SHA256SUMS", `${createHash("sha256").update(archive).digest("hex")}  ${name}.tar.gz\n`],
    [`/v2.99.0/${name}.tar.gz`, archive],
  ]);
  const port = await freePort();
  const mirror = createServer((request, response) => response.end(files.get(request.url)));
  await once(mirror.listen(port, "127.0.0.1"), "listening");
  onTestFinished(() => void mirror.close());
  const env = { XDG_DATA_HOME: join(root, "data"), NATS_SERVER_BIN: "" };
  const install = () => cli(["broker", "install", "--release=v2.99.0", `--mirror=http://127.0.0.1:${port}`], { env });

  expect((await install()).code).toBe(0);
  files.set(`/v2.99.0/${name}.tar.gz`, archive.subarray(1));
  expect((await install()).err).toContain("does not match its checksum");
  expect(readdirSync(join(root, "data", "cotal"))).toEqual(["nats-server"]);
  const shown = await cli(["broker", "show", "--json"], { env });
  expect(shown.items()).toMatchObject([{ version: "2.99.0", from: "installed" }]);
});

test("names the archive of each platform", () => {
  expect(releaseName("2.15.1", "darwin", "arm64")).toBe("nats-server-v2.15.1-darwin-arm64");
  expect(releaseName("2.15.1", "linux", "x64")).toBe("nats-server-v2.15.1-linux-amd64");
  expect(() => releaseName("2.15.1", "win32", "x64")).toThrow("win32");
});

test("doctor notes versions before 2.14.4", () => {
  expect(["2.14.3", "2.14.4", "2.14.10"].map((version) => versionNotes(version).length)).toEqual([1, 0, 0]);
});
