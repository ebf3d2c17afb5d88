/** A pool with targets beside the daemons of 0.7.0, which ignore them. */
import { join } from "node:path";
import { execa } from "execa";
import { expect, onTestFinished, test } from "vitest";
import { definePool, z } from "../../shared/sdk/endpoint/index.ts";
import { poolEndpoint, textPool } from "../support/endpoints/pool-endpoint.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { until } from "../support/until.ts";
import { extractRelease, hasRelease } from "./release.ts";

const LAST_WITHOUT_POOL_TARGETS = "ebe3e48a";

/** Returns the function that stops it. */
async function startDaemon({ url, state }: TestSpace, daemon: string, root: string): Promise<() => Promise<unknown>> {
  const env = {
    COTAL_PARENT_IPC: "true",
    COTAL_SERVERS: url,
    COTAL_SPACES: "*",
    [`COTAL_${daemon.toUpperCase()}_KEYS`]: join(state, "spaces", "{space}", daemon),
    COTAL_AUTH_POLICY: "auto",
    COTAL_AUTH_DEV_ISSUER: "true",
    COTAL_AUTH_LOOPBACK_FILE: join(state, "run", "released", "exchange-{space}.json"),
  };
  const options = { env, ipc: true, serialization: "json", reject: false } as const;
  const child = execa(process.execPath, [join(root, "services", daemon, "main.ts")], options);
  let log = "";
  for (const output of [child.stdout, child.stderr]) output.on("data", (chunk) => (log += chunk));
  const stop = (): Promise<unknown> => (child.kill("SIGTERM"), child);
  onTestFinished(async () => void (await stop()));
  await child.getOneMessage({ filter: (message) => message?.["kind"] === "ready" }).catch(async () => {
    const { stdout, stderr } = await child;
    throw new Error(`${daemon} exited: ${stdout}${stderr}`);
  });
  // An auth service is ready before it has become the primary, and serves no command until then.
  if (daemon === "auth") await until("it is the primary", () => log.includes("Became the primary"));
  return stop;
}

test.runIf(hasRelease).each([
  ["provisioner", "a provisioner"],
  ["auth", "the auth service"],
])(
  "a pool with targets is refused while the %s of 0.7.0 runs, and registered beside that of this version",
  async (daemon, named) => {
    const space = await startSpace();
    onTestFinished(space.stop);
    const plain = textPool("plain");
    const pools = await poolEndpoint(space, [plain]);
    onTestFinished(pools.close);
    const commands = [plain, definePool({ name: "audit", input: z.string(), modes: ["owner"] })];
    const release = await extractRelease(LAST_WITHOUT_POOL_TARGETS, "shared", "services", "package.json");
    const stopReleased = await startDaemon(space, daemon, release);

    // The broker picks a provisioner. That of 0.7.0 finds the contract invalid.
    const refusal = (): Promise<string> =>
      pools.register(2, commands).then(
        () => "registered",
        ({ message }) => message,
      );
    let message = await refusal();
    while (message.includes("cannot be an action, targeted")) message = await refusal();
    expect(message).toContain(`${named} of this space is too old`);
    await pools.register(1, [plain]);
    await stopReleased();
    await startDaemon(space, daemon, join(import.meta.dirname, "../.."));
    await pools.register(2, commands);
  },
  240_000,
);
