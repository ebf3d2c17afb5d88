/**
 * Mosquitto with persistent sessions, QoS 1 and unlimited queues. It saves its database every 30 minutes and on
 * shutdown, so a kill loses whatever was only in memory.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Subprocess, execa } from "execa";
import { MqttClient } from "mqtt";
import { freePort } from "../../support/broker/nats-server.ts";
import { BODY, IN_FLIGHT } from "./fanout-sizes.ts";
import { pause, pipelined } from "../live/jobs.ts";
import type { OtherBroker } from "./other-broker.ts";

const TOPIC = "bench/fanout";
const AT_ONCE = 64;
const QUIET_MS = 1000;

export async function startMosquitto(program: string): Promise<OtherBroker> {
  const folder = mkdtempSync(join(tmpdir(), "bench-mosquitto-"));
  const port = await freePort();
  const config = join(folder, "mosquitto.conf");
  const lines = [
    `listener ${port} 127.0.0.1`,
    "allow_anonymous true",
    "user root",
    "persistence true",
    `persistence_location ${folder}/`,
    "max_queued_messages 0",
    "max_queued_bytes 0",
    "max_inflight_messages 1000",
    "log_dest none",
  ];
  writeFileSync(config, `${lines.join("\n")}\n`);
  let server: (Subprocess & Promise<unknown>) | undefined;
  let publisher: MqttClient | undefined;
  const start = async (): Promise<void> => {
    server = execa(program, ["-c", config], { stdio: "ignore", reject: false });
    publisher = (await untilOpen(port)).client;
  };
  const kill = async (): Promise<void> => {
    await publisher?.endAsync(true);
    server?.kill("SIGKILL");
    await server;
  };
  const body = Buffer.from(BODY);
  const publish = async (): Promise<void> => {
    await publisher?.publishAsync(TOPIC, body, { qos: 1 });
  };
  let count = 0;
  const open = (n: number, clean: boolean, onMessage = (): void => undefined): Promise<Session> =>
    openSession(port, `receiver${n}`, clean, onMessage);
  const each = (run: (n: number) => Promise<void>): Promise<void> => pipelined(count, AT_ONCE, run);

  const beAway = (): Promise<void> =>
    each(async (n) => {
      const session = await open(n, false);
      await session.client.subscribeAsync(TOPIC, { qos: 1 });
      await session.client.endAsync();
    });
  const forget = (): Promise<void> => each(async (n) => (await open(n, true)).client.endAsync());

  await start();
  return {
    name: "mosquitto",
    receivers: (wanted) => {
      count = wanted;
      return beAway();
    },
    flood: (posts) => pipelined(posts, IN_FLIGHT, publish),
    empty: async () => {
      await forget();
      await beAway();
    },
    forget,
    catchUp: async (wanted) => {
      let came = 0;
      let all: (() => void) | undefined;
      const done = new Promise<void>((resolve) => {
        all = resolve;
      });
      const began = performance.now();
      const session = await open(1, false, () => {
        came += 1;
        if (came === wanted) all?.();
      });
      await done;
      const took = performance.now() - began;
      await session.client.endAsync();
      return took;
    },
    latency: async (posts) => {
      const taken: number[] = [];
      let arrived: (() => void) | undefined;
      const session = await open(1, false, () => arrived?.());
      for (let n = 0; n < posts; n += 1) {
        const coming = new Promise<void>((resolve) => {
          arrived = resolve;
        });
        const sentAt = performance.now();
        const confirmed = publish();
        await coming;
        taken.push(performance.now() - sentAt);
        await confirmed;
      }
      await session.client.endAsync();
      return taken;
    },
    afterKill: async () => {
      await kill();
      await start();
      let left = 0;
      await each(async (n) => {
        const session = await open(n, false, () => (left += 1));
        let seen = -1;
        while (session.sessionPresent && seen !== left) {
          seen = left;
          await pause(QUIET_MS);
        }
        await session.client.endAsync();
      });
      return left;
    },
    stop: async () => {
      await kill();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

type Session = { readonly client: MqttClient; readonly sessionPresent: boolean };

function openSession(port: number, clientId: string, clean: boolean, onMessage?: () => void): Promise<Session> {
  const socket = () => connect({ port, host: "127.0.0.1", noDelay: true });
  const client = new MqttClient(socket, { clientId, clean, keepalive: 0, reconnectPeriod: 0 });
  // Queued messages arrive right after the handshake, so listen before it completes.
  if (onMessage !== undefined) client.on("message", onMessage);
  return new Promise((resolve, reject) => {
    client.once("connect", ({ sessionPresent }) => resolve({ client, sessionPresent }));
    client.on("error", reject);
  });
}

async function untilOpen(port: number): Promise<Session> {
  for (let tries = 0; ; tries += 1) {
    try {
      return await openSession(port, "publisher", true);
    } catch (thrown) {
      if (tries > 200) throw thrown;
      await pause(50);
    }
  }
}
