/** Restate's servers, with default settings and installed from npm on first use, and its side of the `workflow` benchmark. */
import { type ChildProcess, fork } from "node:child_process";
import { randomUUID } from "node:crypto";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { freePort } from "../../support/broker/nats-server.ts";
import { until } from "../../support/until.ts";
import { ask, endChild } from "../support/child.ts";
import type { Engine } from "./engine.ts";
import type { StepKind } from "./restate-service.ts";

export const RESTATE_VERSION = "1.7.12";
const PACKAGES = [`@restatedev/restate-server@${RESTATE_VERSION}`, "@restatedev/restate-sdk@1.17.2"];
export const RESTATE_FOLDER = join(tmpdir(), "cotal-bench-restate");
const SERVER = join(
  RESTATE_FOLDER,
  `node_modules/@restatedev/restate-server-${process.platform}-${process.arch}/bin/restate-server`,
);

/** The awakeables of earlier rounds. */
const woken = new Set<unknown>();

export async function post(port: number, path: string, body: unknown, moreHeaders = {}): Promise<string> {
  const headers = { "content-type": "application/json", ...moreHeaders };
  const request = { method: "POST", headers, body: JSON.stringify(body) };
  const response = await fetch(`http://127.0.0.1:${port}/${path}`, request);
  const text = await response.text();
  if (!response.ok) throw new Error(`Restate answered ${response.status}: ${text}`);
  return text;
}

export const succeeds = (request: Promise<unknown>): Promise<true | string> => request.then(() => true, String);

/** Registers the process that serves this port. */
export async function deploy(admin: number, port: number): Promise<void> {
  const register = () => succeeds(post(admin, "deployments", { uri: `http://127.0.0.1:${port}` }));
  await until("Restate has the service", register, 60_000);
}

/** `use` receives an engine for each kind of step: a service call, `ctx.run` alone, and `ctx.run` around HTTP. */
export async function withRestate<T>(use: (engines: Record<StepKind, Engine>) => Promise<T>, nodes = 1): Promise<T> {
  await using cleanup = new AsyncDisposableStack();
  const { ingress, admin } = await startRestate(cleanup, nodes);
  const httpPort = await freePort();
  const start = (role: string, port: number): ChildProcess => {
    const options = { env: { ...process.env, NODE_ENV: "production" } };
    const childArgs = [RESTATE_FOLDER, role, String(port), String(httpPort)];
    const child = fork(join(import.meta.dirname, "restate-service.ts"), childArgs, options);
    cleanup.defer(() => endChild(child));
    return child;
  };
  const startDeployed = async (role: string): Promise<ChildProcess> => {
    const port = await freePort();
    const child = start(role, port);
    await deploy(admin, port);
    return child;
  };
  const [http, steps, flow] = [start("http", httpPort), await startDeployed("steps"), await startDeployed("flow")];
  const engines = {
    service: engineOf(ingress, "service", flow, steps),
    inProcess: engineOf(ingress, "inProcess", flow, flow),
    http: engineOf(ingress, "http", flow, http),
  };
  await until("Restate runs the workflow", () => succeeds(engines.service.run(1)), 60_000);
  return await use(engines);
}

/** Returns the first node's ports and process id. Several nodes store two copies, which survives the loss of one, as Restate advises. */
export async function startRestate(cleanup: AsyncDisposableStack, count: number) {
  if (!existsSync(SERVER)) await execa("npm", ["install", "--ignore-scripts", "--prefix", RESTATE_FOLDER, ...PACKAGES]);
  const data = mkdtempSync(join(tmpdir(), "cotal-restate-"));
  cleanup.defer(() => rmSync(data, { recursive: true, force: true }));
  const nodes = [];
  while (nodes.length < count)
    nodes.push({ ingress: await freePort(), admin: await freePort(), port: await freePort(), pid: 0 });
  const addresses = nodes.map(({ port }) => `http://127.0.0.1:${port}`);
  for (const [index, { ingress, admin, port }] of nodes.entries()) {
    const args = ["--listen-mode", "tcp", "--bind-ip", "127.0.0.1", "--bind-port", String(port), "--base-dir", data];
    const cluster = {
      RESTATE_NODE_NAME: `node-${index}`,
      RESTATE_ADVERTISED_ADDRESS: addresses[index],
      RESTATE_AUTO_PROVISION: String(index === 0),
      RESTATE_DEFAULT_REPLICATION: "2",
      RESTATE_METADATA_CLIENT__ADDRESSES: JSON.stringify(addresses),
    };
    const env = {
      RESTATE_DISABLE_TELEMETRY: "true",
      RESTATE_INGRESS__BIND_PORT: String(ingress),
      RESTATE_ADMIN__BIND_PORT: String(admin),
      ...(count > 1 && cluster),
    };
    const server = execa(SERVER, args, { env, stdio: "ignore", reject: false });
    nodes[index].pid = server.pid;
    cleanup.defer(async () => {
      server.kill("SIGKILL");
      await server;
    });
  }
  return nodes[0];
}

function engineOf(ingress: number, kind: StepKind, flow: ChildProcess, worker: ChildProcess): Engine {
  const run = async (steps: number, suspend = false): Promise<void> => {
    const bytes = await post(ingress, `flow/${randomUUID()}/run`, { steps, suspend, kind });
    if (Number(bytes) !== steps * 256) throw new Error(`a Restate run returned ${bytes}`);
  };
  const suspended = () => ask(flow, "suspended", { job: "suspended" }) as Promise<string | false>;
  return {
    run,
    arrivals: async () => (await ask(worker, "arrivals", { job: "arrivals" })) as number[],
    suspend: async (steps) => {
      const result = run(steps, true);
      let id: string | false = false;
      await until("the run is suspended", async () => (id = await suspended()) !== false && !woken.has(id), 120_000);
      woken.add(id);
      return async () => {
        await Promise.all([result, post(ingress, `restate/awakeables/${id}/resolve`, {})]);
      };
    },
  };
}
