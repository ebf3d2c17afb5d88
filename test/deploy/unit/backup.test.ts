/** The parts of deploy/backup and deploy/restore that need no container. */
import { execFileSync } from "node:child_process";
import { readFileSync, readdirSync, rmSync, statSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { SHIPPED_FILES, archiveHostFiles, restoreHostFiles } from "../../../cli/deployment/backup/host-files.ts";
import { MANIFEST, seal, verify } from "../../../cli/deployment/backup/manifest.ts";
import { mountedActors, unpackHostFiles } from "../../../cli/deployment/backup/restore.ts";
import { createOutput } from "../../../cli/core/output/output.ts";
import { Project } from "../../../cli/deployment/docker-facts.ts";
import type { Checkout } from "../../../cli/deployment/checkout.ts";
import { FILES } from "../../../cli/deployment/setup/answers.ts";
import { checkoutWith } from "../support.ts";

// The steps run in a container, with GNU tar.
describe.skipIf(process.platform !== "linux")("the host's files", () => {
  const own = {
    "mine.yml": "mine",
    "authorities.pem": "pem",
    "deploy/forge/token": "old",
    "deploy/personas/a.md": "a",
  };
  const env =
    "COMPOSE_FILE=docker-compose.yml:mine.yml:/etc/other.yml\nNODE_EXTRA_CA_CERTS=/srv/cotal/authorities.pem\n";

  test("move to another checkout, which keeps its own version of Cotal and a copy of what is replaced", async () => {
    const source = checkoutWith({
      ...own,
      ".env": env,
      "docker-compose.yml": "old",
      "deploy/personas/README.md": "old",
    });
    const archive = checkoutWith().path("host.tar");
    expect(await archiveHostFiles(source, archive)).toEqual(["/etc/other.yml"]);
    const shipped = { "docker-compose.yml": "new", "deploy/personas/README.md": "new" };
    const target = checkoutWith({ ...shipped, "deploy/forge/token": "newer", "mine.yml": "mine" }, "/opt/cotal");

    const replaced = await restoreHostFiles(target, { archive, formerRoot: source.hostRoot, aside: "aside" });

    expect([replaced, target.read("aside/deploy/forge/token")]).toEqual([["deploy/forge/token"], "newer"]);
    const expected = { ...own, ...shipped, ".env": env.replace("/srv/cotal/", "./") };
    expect(Object.fromEntries(Object.keys(expected).map((file) => [file, target.read(file)]))).toEqual(expected);
    expect(statSync(target.path("deploy/forge/token")).mode & 0o777).toBe(0o600);
  });

  test.each([
    ["deploy/application.yml", "../containers.yaml", "../tls/ca.pem"],
    // Without an application, nothing says that the folder around the checkout has moved with it.
    ["deploy/public.yml", "/srv/shop/containers.yaml", "/srv/shop/tls/ca.pem"],
  ])("with %s, the paths that 0.8.0 wrote become %s", async (overlay, containers, authority) => {
    const settings = (file: string, ca: string) =>
      `COMPOSE_FILE=docker-compose.yml:${overlay}:${file}:/srv/shop-2/own.yml\nNODE_EXTRA_CA_CERTS=${ca}\n`;
    const source = checkoutWith(
      { ".env": settings("/srv/shop/containers.yaml", "/srv/shop/tls/ca.pem") },
      "/srv/shop/cotal",
    );
    const [archive, target] = [checkoutWith().path("host.tar"), checkoutWith({}, "/opt/copy/cotal")];
    await archiveHostFiles(source, archive);
    await restoreHostFiles(target, { archive, formerRoot: source.hostRoot, aside: "aside" });
    expect(target.read(".env")).toBe(settings(containers, authority));
  });

  test("a backup without the callers' records is refused before any file is restored, if their tokens are wanted", async () => {
    const backup = checkoutWith({ "main/backup.json": "{}", ".env": "SAVED=1\n" });
    const pack = (name: string, entry: string) => execFileSync("tar", ["-cf", name, entry], { cwd: backup.root });
    const sealBackup = () => (pack("spaces.tar", "main"), seal(backup.root, { checkout: "/srv/cotal", spaces: [] }));
    const [target, out] = [checkoutWith(), { ...createOutput(false), lines: () => undefined }];
    const unpack = () => unpackHostFiles(target, backup.root, { keepsTokens: true }, out);
    pack("host.tar", ".env");
    await sealBackup();
    await expect(unpack()).rejects.toThrow("cannot keep the callers' tokens");
    expect(target.has(".env")).toBe(false);
    backup.write("main/a2a-callers.jsonl", "", "secret");
    await sealBackup();
    await unpack();
    expect(target.read(".env")).toBe("SAVED=1\n");
  });
});

test("the actors whose secrets a container mounts are found", () => {
  const mount = (source: string, subpath?: string) => ({
    volumes: [{ type: "volume", source, target: "/a", volume: { subpath } }],
  });
  const services = { web: mount("team-secrets", "shop"), team: mount("team-secrets"), other: mount("data", "orders") };
  expect(mountedActors(Project.parse({ name: "shop", services }))).toEqual(["shop"]);
});

test("every overlay of the repository is known to come with Cotal", () => {
  const overlays = readdirSync("deploy")
    .map((name) => `deploy/${name}`)
    .filter(
      (file) => file.endsWith(".yml") && file !== FILES.managers && /^services:/m.test(readFileSync(file, "utf8")),
    );
  expect(SHIPPED_FILES.filter((file) => /^deploy.*yml$/.test(file))).toEqual(overlays);
});

test("Git ignores what set-up and backup write", () => {
  const written = [
    ".env",
    "deploy/personas/coder.md",
    "deploy/forge/token",
    "deploy/tls/broker.key",
    "backups/1/host.tar",
  ];
  const files = [...written, ...Object.values(FILES).map((file) => (file === FILES.repositories ? `${file}/a` : file))];
  const ignored = execFileSync("git", ["check-ignore", "deploy/personas/README.md", ...files], { encoding: "utf8" });
  expect(ignored.trim().split("\n")).toEqual(files);
});

test.each<[string, (backup: Checkout) => void]>([
  ["has no deployment.json", (backup) => rmSync(backup.path(MANIFEST))],
  ["manager.tar is missing", (backup) => rmSync(backup.path("manager.tar"))],
  ["manager.tar does not match", (backup) => backup.write("manager.tar", "cut", "secret")],
  ["manager-2.tar does not match", (backup) => backup.write("manager-2.tar", "added", "secret")],
  [
    "it is from Cotal 99.0.0",
    (backup) =>
      backup.write(
        MANIFEST,
        JSON.stringify({ ...JSON.parse(backup.read(MANIFEST) ?? ""), version: "99.0.0" }),
        "secret",
      ),
  ],
])("a backup is refused with: %s", async (message, damage) => {
  const backup = checkoutWith({ "manager.tar": "volumes", "host.tar": "files" });
  const sealed = await seal(backup.root, { checkout: "/srv/cotal", spaces: [{ name: "main", isAdded: false }] });
  expect(await verify(backup.root)).toEqual(sealed);
  damage(backup);
  await expect(verify(backup.root)).rejects.toThrow(message);
});
