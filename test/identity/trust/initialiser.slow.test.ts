/** The container deployment's trust initialiser, with a real broker that uses its output. */
import { createHash } from "node:crypto";
import {
  cpSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  readlinkSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { execa } from "execa";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { cli } from "../../support/programs/cli.ts";
import { type TestBroker, startBroker } from "../../support/broker/nats-server.ts";
import { ADDED_FILE, addedPort, addedSpaces } from "../../../shared/identity/keys/added-spaces.ts";
import { DAEMON_NAMES, type DaemonName } from "../../../shared/identity/keys/daemons.ts";

const PROGRAM = join(import.meta.dirname, "..", "..", "..", "services", "trust", "initialise.ts");
const DYING = join(import.meta.dirname, "../../support/faults/dying-writes.ts");
/** Writes per crash. Must exceed those of a no-op run, or the loop never finishes. */
const STRIDE = 7;

const roots = mkdtempSync(join(tmpdir(), "cotal-initialiser-"));
const root = join(roots, "whole");
let broker: TestBroker;

/** Where to crash, relative to the last write of a stride. */
type Death = "before" | "after";
type Ran = { readonly code: number | null; readonly out: string };

/** Runs until completion or a crash after one stride of writes. */
async function run(args: readonly string[], at = root, death?: Death): Promise<Ran> {
  const dying =
    death === undefined
      ? {}
      : { NODE_OPTIONS: `--import=${DYING}`, COTAL_TEST_WRITES: String(STRIDE), COTAL_TEST_STRIKE: death };
  const { exitCode = null, all } = await execa(process.execPath, [PROGRAM, ...args, "--root", at], {
    env: {
      PATH: process.env["PATH"],
      NODE_COMPILE_CACHE: process.env["NODE_COMPILE_CACHE"],
      COTAL_SERVERS: broker?.url,
      COTAL_AUTH_DEV_ISSUER: "true",
      COTAL_BROKERS: "broker-1,broker-2,broker-3",
      ...dying,
    },
    extendEnv: false,
    stdin: "ignore",
    all: true,
    stripFinalNewline: false,
    reject: false,
  });
  return { code: exitCode, out: all };
}

async function done(args: readonly string[]): Promise<void> {
  const { code, out } = await run(args);
  if (code !== 0) throw new Error(`it ended with ${code}: ${out}`);
}

beforeAll(async () => {
  await done(["broker"]);
  broker = await startBroker({
    configFile: async (port) => {
      const file = join(root, "test.conf");
      const include = relative(root, join(root, "broker", "trust", "operator.conf"));
      const text = [
        `include ${JSON.stringify(include)}`,
        `listen: "127.0.0.1:${port}"`,
        "max_control_line: 65536",
        "max_payload: 1048576",
        `jetstream { store_dir: ${JSON.stringify(join(roots, "store"))} }`,
        `resolver { type: full, dir: ${JSON.stringify(join(roots, "accounts"))}, allow_delete: false }`,
      ];
      writeFileSync(file, text.join("\n"));
      return file;
    },
  });
  await done(["spaces", "main"]);
});
afterAll(async () => {
  await broker?.stop();
  rmSync(roots, { recursive: true, force: true });
});

/** Every path in the tree, with its content digest or link target. */
function picture(at: string): Map<string, string> {
  const names = readdirSync(at, { recursive: true, encoding: "utf8" }).toSorted();
  return new Map(
    names.flatMap((name) => {
      const path = join(at, name);
      const found = lstatSync(path);
      if (found.isSymbolicLink()) return [[name, `-> ${readlinkSync(path).replace(at, "")}`] as const];
      return found.isFile() ? [[name, createHash("sha256").update(readFileSync(path)).digest("hex")] as const] : [];
    }),
  );
}
const names = (at: string): string[] => [...picture(at).keys()];
/** Unused leftovers of a crash, which the next run removes. */
const isStaged = (name: string): boolean => name.endsWith(".tmp");

describe("A.05 the trust initialiser", () => {
  test("is idempotent", async () => {
    const before = picture(root);
    for (const args of [["broker"], ["spaces", "main"]]) expect(await run(args)).toMatchObject({ code: 0 });
    expect(picture(root)).toEqual(before);
  });

  test("gives each daemon and the operator only their own keys, with owner-only permissions", () => {
    for (const daemon of ["provisioner", "auth", "delivery"]) {
      expect(readlinkSync(join(root, "state", "spaces", "main", daemon))).toBe(join(root, "keys", daemon, "main"));
      expect(names(join(root, "keys", daemon, "main"))).toContain("space.json");
    }
    expect(names(join(root, "desk")).toSorted()).toEqual([
      "run/exchange-main.json",
      "spaces/main/operator/operator.creds",
      "spaces/main/sentinel.jwt",
    ]);
    const open = names(root)
      .map((name) => join(root, name))
      .filter((path) => path !== join(root, "test.conf") && (statSync(path).mode & 0o077) !== 0);
    expect(open).toEqual([]);
    expect(readdirSync(join(root, "keys", "auth"), { recursive: true }).some((name) => isStaged(String(name)))).toBe(
      false,
    );
  });

  test("never prints a secret", async () => {
    const { out } = await run(["spaces", "main"]);
    const broken = await run(["spaces"]);
    const secrets = names(root)
      .filter((name) => /\.(?:nk|secret|jwk|creds|capability)$/.test(name) && lstatSync(join(root, name)).isFile())
      .flatMap((name) => readFileSync(join(root, name), "utf8").match(/[A-Za-z0-9_-]{40,}/g) ?? []);
    expect(secrets.length).toBeGreaterThan(20);
    expect(out).toContain('"kind":"space-trust"');
    expect(secrets.filter((secret) => `${out}${broken.out}`.includes(secret))).toEqual([]);
  });

  test("resumes after a crash, keeping generated keys and removing partial files", async () => {
    const at = join(roots, "dying");
    // A directory is tied to the broker's trust, so start from that.
    cpSync(join(root, "state", "trust"), join(at, "state", "trust"), { recursive: true });
    let deaths = 0;
    let unfinished = 0;
    let known = new Map<string, string>();
    for (;;) {
      const { code } = await run(["spaces", "other"], at, deaths % 2 === 0 ? "before" : "after");
      const now = picture(at);
      const drawn = [...known].filter(([name]) => /\.(?:nk|jwk|secret|uid|capability)$/.test(name));
      expect(drawn.filter(([name, digest]) => now.get(name) !== digest)).toEqual([]);
      known = now;
      if (code === 0) break;
      deaths += 1;
      unfinished += [...now.keys()].filter(isStaged).length;
    }
    expect(deaths).toBeGreaterThan(3);
    expect(unfinished).toBeGreaterThan(0);
    expect(names(at).filter(isStaged)).toEqual([]);
    const spaceOf = (whole: string, name: string): string[] =>
      names(whole)
        .filter((path) => !/^(?:state\/)?broker\//.test(path) && path !== "test.conf")
        .map((path) => path.replaceAll(name, "NAME"));
    expect(spaceOf(at, "other")).toEqual(spaceOf(root, "main"));
    const before = picture(at);
    expect(await run(["spaces", "other"], at)).toMatchObject({ code: 0 });
    expect(picture(at)).toEqual(before);
  });
});

describe("A.07 key rotation", () => {
  const keys = async (...args: readonly string[]): Promise<void> => {
    const state = ["--state", join(root, "state"), "--server", broker.url];
    const ran = await cli(["keys", ...args, ...state]);
    if (ran.code !== 0) throw new Error(`keys ${args.join(" ")} ended with ${ran.code}: ${ran.out} ${ran.err}`);
  };
  const OF_OPERATOR = ["sentinel.jwt", join("operator", "operator.creds")];
  const at = (...path: readonly string[]): string[] =>
    OF_OPERATOR.map((file) => readFileSync(join(root, ...path, "spaces", "main", file), "utf8"));

  test("A.07 updates the operator state immediately, and a stale copy gets advice", async () => {
    const before = at("desk");
    expect(before).toEqual(at("state"));
    const copy = join(roots, "copied-desk");
    cpSync(join(root, "desk"), copy, { recursive: true });
    await keys("rotate");
    expect(at("desk")).toEqual(at("state"));
    expect(at("desk").filter((text, n) => text === before[n])).toEqual([]);
    await keys("finish");
    expect(at("desk")).toEqual(at("state"));
    const { code, items } = await cli(["doctor", "--json", "--state", copy, "--server", broker.url]);
    expect(code).toBe(5);
    expect(items()).toContainEqual(
      expect.objectContaining({
        kind: "finding",
        level: "error",
        message: expect.stringContaining("operator.creds: it was revoked") as string,
        next: expect.stringContaining("docker compose up -d --no-recreate && deploy/desk") as string,
      }),
    );
  });
});

describe("A.05 the trust initialiser names bad input without quoting or repairing it:", () => {
  const spoil = (path: string, make: (text: string) => string): (() => void) => {
    const text = readFileSync(path, "utf8");
    writeFileSync(path, make(text));
    return () => writeFileSync(path, text);
  };
  test.each([
    ["broker", "state/trust/operator.jwt"],
    ["broker", "state/trust/route.secret"],
    ["spaces", "state/spaces/main/auth/owner.secret"],
    ["spaces", "keys/auth/main/face.capability"],
    ["spaces", "state/spaces/main/auth/dev-issuer.jwk"],
  ] as const)("%s, and half of %s", async (what, file) => {
    const path = join(root, file);
    const half = readFileSync(path, "utf8").slice(0, 20);
    const repair = spoil(path, () => half);
    try {
      const before = picture(root);
      const { code, out } = await run(what === "broker" ? ["broker"] : ["spaces", "main"]);
      expect([code, out]).toEqual([1, expect.stringContaining(`${path} has invalid contents`)]);
      expect([out.includes(half), out.includes("restore that file from a copy of its folder")]).toEqual([false, true]);
      expect(picture(root)).toEqual(before);
    } finally {
      repair();
    }
  });

  test("a key directory that is not a link to the daemon's volume", async () => {
    const at = join(roots, "unlinked");
    const path = join(at, "state", "spaces", "main", "auth");
    mkdirSync(path, { recursive: true });
    const { code, out } = await run(["folders", "main"], at);
    expect([code, out]).toEqual([
      1,
      expect.stringContaining(`${path} is not a link to ${join(at, "keys", "auth", "main")}`),
    ]);
    rmSync(path, { recursive: true });
    expect(await run(["folders", "main"], at)).toMatchObject({ code: 0 });
    expect(readlinkSync(path)).toBe(join(at, "keys", "auth", "main"));
  });
});

test("an added space keeps its port, is completed by the next run, and can move to the list", async () => {
  const ports = (daemon: DaemonName) => {
    const keys = join(root, "keys", daemon, "{space}");
    return addedSpaces(daemon, keys).map((space) => `${space} ${addedPort(daemon, keys, space)}`);
  };
  for (const name of ["one", "two", "one"]) await done(["add", name]);
  rmSync(join(root, "keys", "auth", "two", ADDED_FILE));
  expect(ports("auth")).toEqual(["one 7500"]);
  await done(["spaces", "main,one"]);
  expect(DAEMON_NAMES.map(ports)).toEqual(DAEMON_NAMES.map(() => ["two 7501"]));
  expect(readFileSync(join(root, "desk", "run", "exchange-one.json"), "utf8")).toContain(":7481");
});
