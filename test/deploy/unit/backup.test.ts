/** The parts of deploy/backup and deploy/restore that need no container. */
import { execFileSync } from "node:child_process";
import { readFileSync, readdirSync, rmSync, statSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { SHIPPED_FILES, archiveHostFiles, restoreHostFiles } from "../../../cli/deployment/backup/host-files.ts";
import { MANIFEST, seal, verify } from "../../../cli/deployment/backup/manifest.ts";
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
