/**
 * Runs the compose project under a unique name. Testcontainers starts it and inspects and crashes its containers.
 * Commands that an operator would type, such as scaling and those in the manual, run through the Docker CLI.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { DockerComposeEnvironment, Wait, getContainerRuntimeClient } from "testcontainers";
import { DAEMONS, DAEMON_NAMES } from "../../../shared/identity/keys/daemons.ts";
import { type Item, type Running, cli, startCli } from "../../support/programs/cli.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { recordState, printed } from "../../support/harness/printed.ts";

const ROOT = join(import.meta.dirname, "../../..");

/** Stands in for the global installation that the manual assumes on the host. */
const COTAL = 'cotal() { node cli/bin.js "$@"; }';

export const IMAGE = "cotal:test";
/** The names of the manager's image and of the other services'. */
export const imageSettings = (image = IMAGE) => ({ COTAL_IMAGE: image, COTAL_CORE_IMAGE: `${image}-core` });
/** `docker compose up` builds only missing images, so it would otherwise test those of an earlier run. */
export async function removeImages(image = IMAGE): Promise<void> {
  await execa("docker", ["image", "rm", "--force", ...Object.values(imageSettings(image))]);
}
export const DAEMON_SERVICES: readonly string[] = DAEMON_NAMES.flatMap((name) => DAEMONS[name].containers);

/** Matches error lines from the daemons, broker and Prometheus. */
const ERROR = /"level":"(?:error|fatal)"|\[(?:ERR|FTL)\]|level=(?:ERROR|error)/;
/** A login without credentials. A daemon sends these to diagnose a login that took too long on a busy machine. */
const PROBE = /cid:\d+ - authentication error$/;
/** Expected rejections: external clients that reconnect before the auth service is back, or that a test denies. */
const REFUSALS = [
  "authentication error",
  "maximum account active connections exceeded",
  ": connection closed",
] as const;

export type Container = {
  readonly Id: string;
  readonly Name: string;
  readonly Image: string;
  readonly RestartCount: number;
  readonly State: {
    readonly Status: string;
    readonly ExitCode: number;
    readonly OOMKilled: boolean;
    readonly StartedAt: string;
  };
  readonly Config: { readonly User: string; readonly Labels: Readonly<Record<string, string>> };
  readonly HostConfig: {
    readonly ReadonlyRootfs: boolean;
    readonly CapDrop: readonly string[] | null;
    readonly CapAdd: readonly string[] | null;
    readonly Memory: number;
    readonly NanoCpus: number;
    readonly SecurityOpt: readonly string[] | null;
    readonly Init: boolean | null;
  };
  readonly NetworkSettings: { readonly Networks: Readonly<Record<string, unknown>> };
  readonly Mounts: readonly { readonly Name?: string; readonly Destination: string; readonly RW: boolean }[];
};

export type ComposeOptions = {
  /** The checkout to use. Defaults to this one. */
  readonly root?: string;
  /** Extra settings, as in `.env`. */
  readonly settings?: Readonly<Record<string, string>>;
  /** Also writes all settings to `.env`, where deploy/setup reads them. */
  readonly writesEnvFile?: boolean;
};

export type Compose = {
  readonly name: string;
  readonly server: string;
  readonly prometheus: string;
  /** Builds the image, starts the project and waits until every service is healthy. */
  readonly up: () => Promise<void>;
  /** Runs `docker compose` with these arguments on the project; throws with its output. */
  readonly compose: (...args: readonly string[]) => Promise<string>;
  /** Runs shell commands in the checkout, stopping at the first failure. Throws on an unexpected exit code. */
  readonly shell: (commands: string, ends?: number) => Promise<string>;
  readonly containers: () => Promise<readonly Container[]>;
  /** A service's containers, ordered by number. */
  readonly of: (service: string) => Promise<readonly Container[]>;
  readonly logs: () => Promise<string>;
  /** Error lines in the logs, excluding expected client rejections. */
  readonly errors: () => Promise<readonly string[]>;
  /** Kills the main process of a container, as a crash would. */
  readonly crash: (container: Container) => Promise<void>;
  /** The host state directory that `cotal` uses for this space. */
  readonly state: string;
  /** Recreates the operator state using the given edge's exchange (by default the proxy). */
  readonly desk: (edge?: Container) => Promise<string>;
  readonly json: (...args: readonly string[]) => Promise<Item[]>;
  readonly start: (...args: readonly string[]) => Running;
  readonly down: () => Promise<void>;
};

export async function composeProject(options: ComposeOptions = {}): Promise<Compose> {
  const { root = ROOT, settings = {}, writesEnvFile = false } = options;
  const name = `cotal-test-${process.pid}`;
  const [port, prometheusPort, loopbackPort] = [await freePort(), await freePort(), await freePort()];
  const env = {
    COMPOSE_PROJECT_NAME: name,
    ...imageSettings(settings["COTAL_IMAGE"]),
    COTAL_BROKER_PUBLISH: `127.0.0.1:${port}`,
    COTAL_CONSOLE_PORT: String(await freePort()),
    COTAL_PROMETHEUS_PUBLISH: `127.0.0.1:${prometheusPort}`,
    COTAL_LOOPBACK_PORT: String(loopbackPort),
    // The same setting in the Compose files of 0.3.0 and earlier.
    COTAL_FACE_PORTS: String(loopbackPort),
    COTAL_SERVING_PORTS: String(await freePort()),
    COTAL_A2A_PORT: String(await freePort()),
    // Any free port for each instance.
    COTAL_EXCHANGE_PUBLISH: "127.0.0.1:0",
    ...settings,
  };
  if (writesEnvFile)
    writeFileSync(
      join(root, ".env"),
      Object.entries(env)
        .map((pair) => `${pair.join("=")}\n`)
        .join(""),
    );
  const docker = await getContainerRuntimeClient();
  const run = execa({ cwd: root, env, stdin: "ignore", stripFinalNewline: false });
  const compose: Compose["compose"] = async (...args) => (await run("docker", ["compose", ...args])).stdout;
  const containers: Compose["containers"] = async () => {
    const filters = { label: [`com.docker.compose.project=${name}`] };
    const listed = await docker.container.dockerode.listContainers({ all: true, filters });
    return Promise.all(listed.map(async ({ Id }) => (await docker.container.getById(Id).inspect()) as Container));
  };
  // The default location of `deploy/desk`, inside the test's own checkout.
  const state = root === ROOT ? mkdtempSync(join(tmpdir(), "cotal-desk-")) : join(root, ".cotal", "desk");
  const server = `nats://127.0.0.1:${port}`;
  const host = { COTAL_STATE: state, COTAL_SERVER: server };
  const logs = (): Promise<string> => compose("logs", "--no-color", "--no-log-prefix");
  const gateway = async (suffix: string): Promise<string> => {
    const network = await docker.network.getById(`${name}_${suffix}`).inspect();
    return network.IPAM?.Config?.[0]?.Gateway ?? "";
  };
  return {
    name,
    server,
    prometheus: `http://127.0.0.1:${prometheusPort}`,
    up: async () => {
      await new DockerComposeEnvironment(root, "docker-compose.yml")
        .withProjectName(name)
        .withEnvironment(env)
        .withBuild()
        // `down` cleans up. The Ryuk reaper would need an image that offline machines cannot pull.
        .withAutoCleanup(false)
        .withDefaultWaitStrategy(Wait.forHealthCheck())
        .withStartupTimeout(600_000)
        .up();
    },
    compose,
    shell: async (commands, ends = 0) => {
      const script = `${COTAL}\n${commands}`;
      const { exitCode: code, stdout: out, stderr: err } = await run("sh", ["-e", "-c", script], { reject: false });
      printed("shell", `${out}${err}`);
      if (code === ends) return out;
      throw new Error(`${commands}\nended with ${code ?? "a signal"}: ${out}\n${err}`);
    },
    containers,
    of: async (service) => {
      const number = ({ Config }: Container) => Number(Config.Labels["com.docker.compose.container-number"]);
      return (await containers())
        .filter(({ Config }) => Config.Labels["com.docker.compose.service"] === service)
        .toSorted((a, b) => number(a) - number(b));
    },
    logs,
    errors: async () => {
      // Docker may publish the broker's port on either network.
      const hosts = await Promise.all(["outside", "agents"].map(gateway));
      const isRefused = (line: string): boolean =>
        hosts.some((address) => line.includes(`[ERR] ${address}:`)) &&
        REFUSALS.some((refusal) => line.includes(refusal));
      return (await logs()).split("\n").filter((line) => ERROR.test(line) && !isRefused(line) && !PROBE.test(line));
    },
    crash: async ({ Id }) => {
      // Docker treats `docker kill` as intentional and would not apply the restart policy.
      const kill =
        'for p in /proc/[0-9]*; do case "$(readlink "$p/exe")" in */node|*/nats-server) kill -9 "${p#/proc/}";; esac; done';
      await docker.container.exec(docker.container.getById(Id), ["sh", "-c", kill]).catch(() => undefined);
    },
    state,
    desk: async (edge) => {
      const index = edge?.Config.Labels["com.docker.compose.container-number"] ?? "";
      await run(join(root, "deploy", "desk"), [state, index]);
      return state;
    },
    json: async (...args) => {
      const ran = await cli([...args, "--json"], { env: host });
      if (ran.code !== 0) throw new Error(`${args.join(" ")} ended with ${ran.code}: ${ran.out} ${ran.err}`);
      return ran.items();
    },
    start: (...args) => startCli(args, { env: host }),
    down: async () => {
      recordState(state);
      printed("containers", await logs().catch(() => ""));
      await compose("--profile", "*", "down", "--volumes", "--remove-orphans", "--timeout", "15");
      // What deploy/grow and deploy/upgrade keep.
      await run("sh", ["-c", `docker volume ls -q --filter name=^${name}_ | xargs -r docker volume rm`]);
      await run("sh", [
        "-c",
        `docker image ls --format '{{.Repository}}:{{.Tag}}' ${name}-release | xargs -r docker rmi -f`,
      ]);
      rmSync(state, { recursive: true, force: true });
    },
  };
}
