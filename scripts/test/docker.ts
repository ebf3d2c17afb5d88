/**
 * Checks whether this machine can run the container tests.
 *
 * On a machine without an image registry, COTAL_TEST_DOCKER_SETUP names a program such as `scripts/offline-images.sh`.
 * It runs first, to start Docker and create the base images. If it does not create a pinned image, the tests use its
 * nearest one.
 */
import { spawnSync } from "node:child_process";
import { readFileSync, realpathSync } from "node:fs";
import { basename, dirname, join } from "node:path";

export type Docker =
  | { readonly kind: "ready" }
  /** Docker is not available, so the suite is skipped. */
  | { readonly kind: "absent"; readonly reason: string }
  /** Setting up Docker failed, which fails the run. */
  | { readonly kind: "broken"; readonly reason: string };

const PREPARE_MS = 600_000;
const LOCAL_IMAGES = { COTAL_BROKER_IMAGE: "nats:2.14-alpine", COTAL_PROMETHEUS_IMAGE: "prom/prometheus:latest" };
const LOCAL_BROKER = "cotal-test-nats:local";
const LOCAL_ALERTMANAGER = "cotal-test-alertmanager:local";

export function findDocker(root: string): Docker {
  const tool = process.env["COTAL_TEST_DOCKER_SETUP"] ?? "";
  if (tool !== "") {
    const { status, error } = spawnSync(tool, [], { stdio: ["ignore", 2, "inherit"], timeout: PREPARE_MS });
    if (error !== undefined) return { kind: "broken", reason: `cannot run ${tool}: ${error.message}` };
    if (status !== 0) return { kind: "broken", reason: `${tool} exited with ${status ?? "a signal"}` };
    if (!useLocalImages(root)) return { kind: "broken", reason: `cannot build ${LOCAL_BROKER} from NATS_SERVER_BIN` };
  }
  if (!dockerSucceeds("info")) return { kind: "absent", reason: "no Docker daemon is running" };
  return dockerSucceeds("compose", "version")
    ? { kind: "ready" }
    : { kind: "absent", reason: "docker compose is not installed" };
}

/** Overrides each pinned image that is missing. The broker's then gets the binary that the other suites test. */
function useLocalImages(root: string): boolean {
  const compose = readFileSync(join(root, "docker-compose.yml"), "utf8");
  for (const [setting, local] of Object.entries(LOCAL_IMAGES)) {
    const pinned = new RegExp(`${setting}:-([^}]+)`).exec(compose)?.[1] ?? "";
    if (!dockerSucceeds("image", "inspect", pinned)) process.env[setting] ??= local;
  }
  const broker = process.env["NATS_SERVER_BIN"] ?? "";
  if (broker === "" || process.env["COTAL_BROKER_IMAGE"] !== LOCAL_IMAGES.COTAL_BROKER_IMAGE) return true;
  process.env["COTAL_BROKER_IMAGE"] = LOCAL_BROKER;
  // Docker does not follow a link out of its build context.
  const binary = realpathSync(broker);
  const input = [
    // Debian's build of nats-server needs glibc.
    "FROM node:26-bookworm-slim",
    `COPY --from=${LOCAL_IMAGES.COTAL_BROKER_IMAGE} /bin/busybox /usr/local/bin/wget`,
    `COPY --chmod=755 ${basename(binary)} /usr/local/bin/nats-server`,
    'ENTRYPOINT ["nats-server"]',
  ].join("\n");
  const build = ["build", "--quiet", "--tag", LOCAL_BROKER, "--file", "-", dirname(binary)];
  return spawnSync("docker", build, { input, stdio: ["pipe", "ignore", "inherit"], timeout: PREPARE_MS }).status === 0;
}

/** Returns the pinned Alertmanager image if it is available, or else builds one from Debian's package. */
export function alertmanagerImage(root: string): string {
  const overlay = readFileSync(join(root, "deploy", "alerts.yml"), "utf8");
  const pinned = /COTAL_ALERTMANAGER_IMAGE:-([^}]+)/.exec(overlay)?.[1] ?? "";
  if (dockerSucceeds("image", "inspect", pinned) || dockerSucceeds("pull", pinned)) return pinned;
  const input = [
    "FROM node:26-bookworm-slim",
    "RUN apt-get update -qq && apt-get install -qq --no-install-recommends prometheus-alertmanager wget",
    "RUN ln -s prometheus-alertmanager /usr/bin/alertmanager && install -d -o nobody /alertmanager",
  ].join("\n");
  const build = ["build", "--quiet", "--tag", LOCAL_ALERTMANAGER, "-"];
  const { status } = spawnSync("docker", build, { input, stdio: ["pipe", "ignore", "inherit"], timeout: PREPARE_MS });
  if (status !== 0) throw new Error(`cannot build ${LOCAL_ALERTMANAGER}`);
  return LOCAL_ALERTMANAGER;
}

const dockerSucceeds = (...args: readonly string[]): boolean =>
  spawnSync("docker", args, { stdio: "ignore", timeout: 30_000 }).status === 0;
