/**
 * Provides environments as Docker containers, through the `docker` command.
 *
 * Invariants
 * 1. The bootstrap file travels on standard input, so it is in no argument list and not in the container's settings.
 * 2. A container stops at its expiry, or after five minutes without a bootstrap file, even if its creator was killed.
 */
import { execFile } from "node:child_process";
import { splitAddresses } from "../../../shared/core/broker/connection/addresses.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { readScript, shellScript } from "../../../shared/core/scripts.ts";
import { oneLine } from "../../core/output/text.ts";
import type { EnvironmentInfo, EnvironmentProvider, EnvironmentRequest } from "./provider.ts";

export type DockerOptions = {
  readonly image: string;
  readonly network: string;
  readonly memory: string;
  readonly cpus: string;
  /** An absolute path to mount as the agent's workspace. */
  readonly workspace?: string | undefined;
  /** The URLs of the brokers, separated by commas. A new container must be able to reach one. */
  readonly broker?: string | undefined;
};

export const DOCKER_DEFAULTS: DockerOptions = { image: "cotal:local", network: "bridge", memory: "2g", cpus: "1" };

const LABEL = "ai.cotal.environment";
const FILES = "/run/cotal";
const BOOTSTRAP = `${FILES}/bootstrap.json`;
/** Linux capabilities that the manager needs to run the agent as another user. The agent itself has none. */
const CAPABILITIES = ["CHOWN", "DAC_OVERRIDE", "KILL", "SETGID", "SETUID"];
/** Includes pulling the image. */
const TIMEOUT_MS = 600_000;

const DEFAULT_PORTS: Readonly<Record<string, string>> = { "ws:": "80", "wss:": "443" };

export const containerName = (id: string): string => `cotal-${id}`;

/** `scope` is a label that distinguishes this space's containers from those of other spaces on the same engine. */
export function dockerProvider(scope: string, options: DockerOptions = DOCKER_DEFAULTS): EnvironmentProvider {
  const write = (id: string, path: string, text: string) =>
    docker(
      [
        "exec",
        "--interactive",
        containerName(id),
        ...shellScript("cli/agents/environments/scripts/write-private.sh", path),
      ],
      text,
    );
  return {
    create: async (request) => {
      await docker(runArguments(scope, request, options));
      if (options.broker !== undefined) await assertReachable(request.id, options.broker, options.network);
    },
    start: async (id, { personaName, persona, bootstrap }) => {
      await write(id, `${FILES}/${personaName}.md`, persona);
      await write(id, BOOTSTRAP, bootstrap);
    },
    list: async () => {
      const format = [
        ...["id", "manager", "agent", "expires"].map((key) => `{{.Label "${LABEL}.${key}"}}`),
        "{{.State}}",
      ].join(" ");
      const { stdout } = await docker(["ps", "--all", `--filter=label=${LABEL}.scope=${scope}`, `--format=${format}`]);
      return stdout.split("\n").filter(Boolean).map(parseListed);
    },
    output: async (id) => {
      const { stdout, stderr } = await docker(["logs", "--tail=5", containerName(id)]);
      return (stdout + stderr).trim();
    },
    destroy: async (id) => {
      await docker(["rm", "--force", "--volumes", containerName(id)]);
    },
  };
}

/** Returns the address and the reason if the container cannot connect to it. */
async function connectionFailure(id: string, broker: string): Promise<string | undefined> {
  const { protocol, hostname, port } = new URL(broker.includes("://") ? broker : `nats://${broker}`);
  const address = [hostname.replace(/^\[|\]$/g, ""), port || (DEFAULT_PORTS[protocol] ?? "4222")];
  const tryConnect = readScript("cli/agents/environments/scripts/try-connect.cjs");
  const { stdout } = await docker(["exec", containerName(id), "node", "-e", tryConnect, "--", ...address]);
  return stdout.trim() === "connected" ? undefined : `${address.join(":")} (${stdout.trim()})`;
}

/** Without this, a wrong network would show only as a manager that never registers. */
async function assertReachable(id: string, brokers: string, network: string): Promise<void> {
  const failures: string[] = [];
  for (const broker of splitAddresses(brokers)) {
    const failure = await connectionFailure(id, broker);
    if (failure === undefined) return;
    failures.push(failure);
  }
  const next =
    network === "host"
      ? "in Docker Desktop, turn on host networking under Settings, Resources, Network; or pass --network, --broker and --exchange"
      : "pass --broker and --exchange with the addresses on that network, or choose another --network";
  const message = `a container on the network ${network} cannot reach the broker at ${failures.join(" or ")}`;
  throw new CotalError(ErrorCode.Unavailable, message, { next });
}

function parseListed(line: string): EnvironmentInfo {
  const [id = "", manager = "", agent = "", expires, state = ""] = line.split(" ");
  return { id, manager, agent, expires: Number(expires), state };
}

function runArguments(scope: string, request: EnvironmentRequest, options: DockerOptions): string[] {
  const { id, manager, agent, expires, variables } = request;
  const { image, network, memory, cpus, workspace } = options;
  const seconds = Math.max(1, expires - Math.floor(Date.now() / 1000));
  return [
    ["run", "--detach", "--init", "--no-healthcheck", `--name=${containerName(id)}`, `--network=${network}`],
    ["--user=root", "--security-opt=no-new-privileges", "--cap-drop=ALL"],
    CAPABILITIES.map((name) => `--cap-add=${name}`),
    [`--memory=${memory}`, `--cpus=${cpus}`, "--pids-limit=2048"],
    Object.entries({ scope, id, manager, agent, expires }).map(([key, value]) => `--label=${LABEL}.${key}=${value}`),
    // Given only a name, Docker takes the value from its own environment.
    variables.map((name) => `--env=${name}`),
    workspace === undefined ? [] : [`--volume=${workspace}:/workspace`],
    ["--entrypoint=timeout", "--", image, "--kill-after=15", String(seconds)],
    shellScript("cli/agents/environments/scripts/start-guest.sh", BOOTSTRAP, FILES),
  ].flat();
}

function docker(args: readonly string[], input = ""): Promise<{ readonly stdout: string; readonly stderr: string }> {
  return new Promise((resolve, reject) => {
    const child = execFile("docker", args, { timeout: TIMEOUT_MS }, (error, stdout, stderr) => {
      if (error === null) return resolve({ stdout, stderr });
      const why = error.code === "ENOENT" ? "the command is not installed" : keepStart(oneLine(stderr.trim()), 500);
      const next = "check that Docker is running and has the image; see docs/operate/environments.md";
      reject(new CotalError(ErrorCode.FailedPrecondition, `docker ${args[0]} failed: ${why}`, { next }));
    });
    // A broken pipe means that the command has exited, which is reported above.
    child.stdin?.on("error", () => undefined).end(input);
  });
}
