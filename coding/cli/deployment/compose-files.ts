/** Turns the answers into the settings of `.env`, and the overlay with the further repositories' managers. */
import { stringify } from "yaml";
import type { PresetName } from "../../../shared/agents/files/persona.ts";
import { PROGRAMS } from "../../../shared/agents/programs/programs.ts";
import type { EnvFile } from "../../../cli/deployment/env-file.ts";
import {
  type Answers,
  FILES,
  type Manager,
  type Repository,
  cloneUrl,
  slugOf,
} from "../../../cli/deployment/setup/answers.ts";

const OVERLAYS = [
  "docker-compose.yml",
  "deploy/public.yml",
  "deploy/broker-tls.yml",
  "deploy/forge.yml",
  FILES.managers,
];
const HEADER = "# deploy/setup writes this file. To change a manager, run that again, or add an overlay of your own.\n";
/** The first host port in an address such as `0.0.0.0:8443-8452`. */
const FIRST_PORT = /(\d+)(?:-\d+)?$/;

/** The addresses that people use. */
export function publicAddresses(env: EnvFile, host: string): { readonly broker: string; readonly exchange: string } {
  const port = (name: string): string | undefined => FIRST_PORT.exec(env.get(name) ?? "")?.[1];
  return {
    broker: `tls://${host}:${port("COTAL_BROKER_PUBLISH")}`,
    exchange: `https://${host}:${port("COTAL_EXCHANGE_PUBLISH")}`,
  };
}

/** `isNewHost` replaces the addresses that the operator may otherwise have chosen. */
export function applyAnswers(env: EnvFile, answers: Answers, isNewHost: boolean): void {
  const { forge, host, consoleUrl, repositories } = answers;
  env.addToList("COMPOSE_FILE", ":", OVERLAYS);
  env.addToList("COMPOSE_PROFILES", ",", ["triggers"]);
  env.set("NODE_EXTRA_CA_CERTS", `./${FILES.authorities}`);
  env.set("COTAL_AUTH_DEV_ISSUER", "false");
  env.setDefault("COTAL_EXCHANGE_PUBLISH", "0.0.0.0:8443");
  env.setDefault("COTAL_BROKER_PUBLISH", "0.0.0.0:4222");
  const { broker, exchange } = publicAddresses(env, host);
  const setAddress = (name: string, value: string): unknown =>
    isNewHost ? env.set(name, value) : env.setDefault(name, value);
  setAddress("COTAL_AUTH_CLIENT_SERVERS", broker);
  if (consoleUrl) {
    env.set("COTAL_CONSOLE_URL", consoleUrl);
    setAddress("COTAL_CONSOLE_EXCHANGE", exchange);
  } else if (env.get("COTAL_CONSOLE_URL") !== undefined) {
    for (const name of ["COTAL_CONSOLE_URL", "COTAL_CONSOLE_EXCHANGE"]) env.set(name, "");
  }

  const { name, branch, baseImage, packages }: Repository = repositories[0] ?? { name: "" };
  env.setDefault("COTAL_MANAGER_REPOSITORY", cloneUrl(forge, name));
  if (branch !== undefined) env.set("COTAL_MANAGER_BRANCH", branch);
  if (baseImage !== undefined) env.set("COTAL_MANAGER_BASE_IMAGE", baseImage);
  if (packages !== undefined) env.set("COTAL_APT_PACKAGES", packages);
}

/** Keeps a version that the operator has chosen. */
export function addPrograms(env: EnvFile, presets: readonly PresetName[]): void {
  const listed = env.list("COTAL_NPM_PACKAGES", " ");
  const missing = presets
    .flatMap((preset) => PROGRAMS[preset] ?? [])
    .filter((program) => !listed.some((entry) => `${entry}@`.startsWith(`${program.package}@`)));
  env.addToList(
    "COTAL_NPM_PACKAGES",
    " ",
    missing.map((program) => `${program.package}@${program.version}`),
  );
}

export function addAlerts(env: EnvFile, url: string): void {
  env.addToList("COMPOSE_FILE", ":", ["deploy/alerts.yml"]);
  env.set(new URL(url).hostname === "hooks.slack.com" ? "COTAL_ALERT_SLACK" : "COTAL_ALERT_WEBHOOK", url);
}

/** `extends` does not see other overlays, so this repeats what forge.yml and broker-tls.yml give `manager`. */
function managerService(forge: string, manager: Manager): object {
  const slug = slugOf(manager.name);
  return {
    extends: { file: "docker-compose.yml", service: "manager" },
    image: `\${COMPOSE_PROJECT_NAME}-${manager.service}:local`,
    pull_policy: "never",
    build: {
      args: {
        MANAGER_BASE_IMAGE: manager.baseImage || "${COTAL_NODE_IMAGE:-node:26-bookworm-slim}",
        APT_PACKAGES: manager.packages ?? "",
      },
    },
    environment: {
      COTAL_SERVERS: "tls://broker:4222",
      COTAL_MANAGER_REPOSITORY: cloneUrl(forge, manager.name),
      COTAL_MANAGER_BRANCH: manager.branch ?? "",
      COTAL_MANAGER_FORGE: "${COTAL_MANAGER_FORGE:-}",
      COTAL_MANAGER_FORGE_POLL_MS: "${COTAL_MANAGER_FORGE_POLL_MS:-}",
      COTAL_MANAGER_FORGE_TOKEN_FILE: "/forge/token",
      COTAL_MANAGER_FORGE_CA_FILE: "${NODE_EXTRA_CA_CERTS:+/etc/cotal/extra-ca.pem}",
    },
    // Prometheus finds every manager under this name.
    networks: { agents: { aliases: ["manager"] } },
    volumes: [
      `managed-${slug}:/managed`,
      `workspace-${slug}:/workspace`,
      `./${manager.personas}:/personas:ro`,
      `./${manager.forgeFolder}:/secrets/forge:ro`,
    ],
  };
}

export function managersOverlay(forge: string, [, ...further]: readonly Manager[]): string {
  const services = Object.fromEntries(further.map((manager) => [manager.service, managerService(forge, manager)]));
  const volumes = further.flatMap(({ name }) => [`managed-${slugOf(name)}`, `workspace-${slugOf(name)}`]);
  return (
    HEADER + stringify({ services, volumes: Object.fromEntries(volumes.map((name) => [name, {}])) }, { lineWidth: 0 })
  );
}
