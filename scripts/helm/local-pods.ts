/**
 * Runs a pod's first container as a local process, with its rendered command, environment and files.
 * Each mount point becomes a folder in the sandbox, and each address a free port on 127.0.0.1.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { findBroker } from "../../launcher/broker/binary.ts";
import { freePort } from "../../test/support/broker/nats-server.ts";
import { RELEASE, type Release, environment } from "./release.ts";
import type { Env, Sandbox } from "./sandbox.ts";

const CONTAINER_PORTS = ["4222", "6222", "7480", "7580", "7780", "7880", "8222", "9464", "9465"];
/** The pod's own address, a Service or another pod, with a port. */
const ADDRESS = new RegExp(
  String.raw`(?:0\.0\.0\.0|127\.0\.0\.1|${RELEASE}-([a-z][a-z\d-]*?)(-\d)?(?:\.${RELEASE}-pods)?):(\d+)`,
  "g",
);

export type LocalPod = {
  readonly name: string;
  readonly command: readonly string[];
  readonly env: Env;
  /** Replaces the container's paths and addresses with local ones. */
  readonly localise: (text: string) => string;
  /** For HTTP probes and shell scripts only. */
  readonly probesPass: () => Promise<boolean>;
};

/** Writes a pod's volumes. `name` is a component and an index, such as `broker-2`. */
export type PreparePod = (release: Release, name: string) => LocalPod;

export async function localPods(sandbox: Sandbox, names: readonly string[]): Promise<PreparePod> {
  const ports = new Map<string, number>();
  for (const name of names) for (const port of CONTAINER_PORTS) ports.set(`${name}:${port}`, await freePort());

  return (release, name) => {
    const pod = release.pod(name.replace(/-\d$/, ""));
    const [{ command, volumeMounts, startupProbe, readinessProbe, livenessProbe }] = pod.containers;
    const localPort = (port = "", owner = name): string => String(ports.get(`${owner}:${port}`) ?? 0);
    const mounted = new RegExp(
      `(?<=^|")/(?:${volumeMounts.map((one) => one.mountPath.split("/")[1]).join("|")})\\b`,
      "g",
    );
    const localise = (text: string): string =>
      text
        .replace(mounted, (path) => sandbox.path(name, path))
        .replace(":{port}", ":7480")
        .replace("--host 0.0.0.0 --port 7780", () => `--port ${localPort("7780")}`)
        .replace(ADDRESS, (_, component?: string, index?: string, port?: string) => {
          return `127.0.0.1:${localPort(port, component && component + (index ?? "-0"))}`;
        });
    for (const { name: volume, mountPath } of volumeMounts) {
      mkdirSync(sandbox.path(name, mountPath), { recursive: true });
      const files = release.files(pod.volumes.find((one) => one.name === volume) ?? assert.fail(`no ${volume}`));
      for (const [file, text] of Object.entries(files)) {
        sandbox.write(join(name, mountPath, file), file.endsWith(".conf") ? localise(text) : text);
      }
    }
    const localValue = (variable: string, value: string): string => {
      if (variable === "NATS_SERVER_NAME") return name;
      // Separate user ids for agents need a container.
      if (variable === "COTAL_MANAGER_HOMES") return "";
      if (variable.endsWith("_PORT")) return localPort(value);
      return value === "0.0.0.0" ? "127.0.0.1" : localise(value);
    };
    const healthPort = environment(pod)["COTAL_HEALTH_PORT"];
    const programs: Env = { "nats-server": findBroker(process.env).path, "cotal-node": "node" };
    const passes = async (probe: typeof livenessProbe): Promise<boolean> => {
      const [program, ...args] = probe?.exec?.command.map(localise) ?? [];
      if (program === "sh") return spawnSync(program, args).status === 0;
      return respondsOk(args.at(-1) ?? localise(`http://127.0.0.1:${healthPort}${probe?.httpGet?.path}`));
    };
    return {
      name,
      command: command.map((word) => programs[word] ?? localise(word)),
      env: Object.fromEntries(Object.entries(environment(pod)).map(([key, value]) => [key, localValue(key, value)])),
      localise,
      probesPass: async () =>
        (await Promise.all([startupProbe, readinessProbe, livenessProbe].map(passes))).every(Boolean),
    };
  };
}

async function respondsOk(url: string): Promise<boolean> {
  const response = await fetch(url).catch(() => undefined);
  await response?.body?.cancel();
  return response?.ok === true;
}
