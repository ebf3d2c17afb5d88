/** What Compose and the Helm chart check and configure before a broker starts, with the files of real brokers. */
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { WebSocket } from "ws";
import { expect, onTestFinished, test } from "vitest";
import { freePort, startBroker } from "../support/broker/nats-server.ts";
import { runTrust, sourceFile } from "../support/programs/programs.ts";
import { createFixture } from "../support/spaces/fixture.ts";
import { createLocalSpace } from "../support/spaces/local-space.ts";
import { startBrokers } from "../support/spaces/space.ts";

const ROOT = join(import.meta.dirname, "..", "..");
const CLUSTER = { COTAL_BROKERS: "broker,broker-2,broker-3" };

function stoppedAfterTest<T extends { stop: () => Promise<void> }>(started: T): T {
  onTestFinished(() => started.stop());
  return started;
}

const newRoot = (): string => stoppedAfterTest(createFixture()).state;
const storeIn = (root: string): string => join(root, "broker", "data", "store");
const initialise = (root: string, env: Record<string, string> = {}) =>
  execa(process.execPath, [sourceFile("services/trust/initialise"), "broker", "--root", root], { env, reject: false });
const chartScript = async (name: string, argument: string): Promise<number | undefined> =>
  (await execa("sh", [join(ROOT, "deploy/helm/cotal/files", name), argument], { reject: false })).exitCode;

test("a single broker's data is refused for a cluster, and still starts alone", async () => {
  const single = stoppedAfterTest(await startBrokers());
  const root = newRoot();
  expect(await chartScript("check-store.sh", storeIn(root))).toBe(0);
  cpSync(join(single.state, "broker", "store"), storeIn(root), { recursive: true });
  const { exitCode, stdout } = await initialise(root, CLUSTER);
  expect(exitCode).toBe(1);
  expect(stdout).toMatch(/data of a single broker.*deploy\/grow/);
  expect(existsSync(join(root, "broker", "trust", "cluster.conf"))).toBe(false);
  expect(await chartScript("check-store.sh", storeIn(root))).toBe(1);
  expect(await initialise(root)).toMatchObject({ exitCode: 0 });
});

test("a member's data is refused for a single broker, and still starts in a cluster", async () => {
  const cluster = stoppedAfterTest(await startBrokers({ cluster: true, spaces: [] }));
  const setUp = ["space", "--space", "main", "--state", cluster.state, "--server", cluster.url];
  await execa(process.execPath, [sourceFile("services/trust/main"), ...setUp], { env: { COTAL_REPLICAS: "3" } });
  await cluster.broker.kill();
  const root = newRoot();
  cpSync(join(cluster.state, "n0", "store"), storeIn(root), { recursive: true });
  expect(await initialise(root, CLUSTER)).toMatchObject({ exitCode: 0 });
  expect(await chartScript("check-store.sh", storeIn(root))).toBe(0);
  const { exitCode, stdout } = await initialise(root);
  expect(exitCode).toBe(1);
  expect(stdout).toContain("data of a cluster's member");
});

/** Starts a broker as Compose does, and returns its monitoring address. */
async function startComposeBroker(env: Record<string, string>): Promise<string> {
  const root = newRoot();
  await initialise(root, env);
  const generated = join(root, "broker", "trust", "operator.conf");
  writeFileSync(generated, readFileSync(generated, "utf8").replace("0.0.0.0", "127.0.0.1"));
  const monitor = `127.0.0.1:${await freePort()}`;
  const configFile = (port: number): Promise<string> => {
    const file = join(root, "broker", "nats-server.conf");
    const text = readFileSync(join(ROOT, "nats-server.conf"), "utf8")
      .replace("0.0.0.0:4222", `127.0.0.1:${port}`)
      .replace("127.0.0.1:8222", monitor)
      .replaceAll('"/data', `"${root}/data`);
    writeFileSync(file, `NATS_SERVER_NAME: broker\nNATS_MAX_FILE_STORE: 1GB\n${text}`);
    return Promise.resolve(file);
  };
  stoppedAfterTest(await startBroker({ configFile }));
  return monitor;
}

const acceptsWebSocket = (port: number, origin?: string): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = new WebSocket(`ws://127.0.0.1:${port}`, origin === undefined ? {} : { origin });
    socket.on("error", () => resolve(false)).on("open", () => (socket.terminate(), resolve(true)));
  });

/** Whether the listener accepts a program, and a page from https://app.example. */
const webSocketAccess = (port: number): Promise<boolean[]> =>
  Promise.all([acceptsWebSocket(port), acceptsWebSocket(port, "https://app.example")]);

test.each([
  ["", false],
  ["https://other.example", false],
  ["https://other.example, https://APP.example:443/", true],
])(
  "with the origins %j, Compose's WebSocket listener accepts programs, and a page: %s",
  async (origins, isAccepted) => {
    const port = await freePort();
    await startComposeBroker({ COTAL_BROKER_WEBSOCKET: String(port), COTAL_WEB_ORIGINS: origins });
    expect(await webSocketAccess(port)).toEqual([true, isAccepted]);
  },
);

test.each(["*", "https://*.example", "app.example", "https://app.example/page", "null"])(
  "the origin %s is refused",
  async (origin) => {
    const { exitCode, stdout } = await initialise(newRoot(), {
      COTAL_BROKER_WEBSOCKET: "8080",
      COTAL_WEB_ORIGINS: origin,
    });
    expect([exitCode, stdout]).toEqual([1, expect.stringContaining("COTAL_WEB_ORIGINS")]);
  },
);

test("a local broker keeps its WebSocket listener until the setting is off", async () => {
  const [space, port] = [stoppedAfterTest(await createLocalSpace()), await freePort()];
  for (const [env, access] of [
    [{ COTAL_BROKER_WEBSOCKET: String(port), COTAL_WEB_ORIGINS: "https://app.example" }, [true, true]],
    [{ COTAL_WEB_ORIGINS: "off" }, [true, false]],
    [{ COTAL_BROKER_WEBSOCKET: "off" }, [false, false]],
  ] as const) {
    await space.up(["--auth", "static"], env);
    expect(await webSocketAccess(port)).toEqual(access);
    await space.run("down");
  }
});

test.each([
  [{}, { ping_interval: 120e9, jetstream: { config: { sync_always: true } } }],
  [
    { COTAL_BROKER_SYNC: "1s", COTAL_BROKER_CLIENT_PING: "4s" },
    { ping_interval: 4e9, jetstream: { config: { sync_interval: 1e9 } } },
  ],
])("Compose's broker applies %j", async (env, expected) => {
  const monitor = await startComposeBroker(env);
  expect(await (await fetch(`http://${monitor}/varz`)).json()).toMatchObject(expected);
});

test.each(["COTAL_BROKER_SYNC", "COTAL_BROKER_CLIENT_PING", "COTAL_BROKER_WEBSOCKET"])(
  "an invalid %s is refused",
  async (name) => {
    const { exitCode, stdout } = await initialise(newRoot(), { [name]: "true" });
    expect(exitCode).toBe(1);
    expect(stdout).toContain(name);
  },
);

test("a local broker syncs every write, unless another setting is given or was saved", async () => {
  const space = stoppedAfterTest(await createLocalSpace());
  for (const [setting, syncSeconds] of [
    ["", 0],
    ["1s", 1],
    ["", 1],
    ["always", 0],
  ] as const) {
    await space.up(["--auth", "static"], { COTAL_BROKER_SYNC: setting });
    const report: unknown = JSON.parse(await runTrust(space.state, "servers", ["--server", space.url]));
    expect(report).toMatchObject({ servers: [{ store: { syncSeconds } }] });
    await space.run("down");
  }
});
