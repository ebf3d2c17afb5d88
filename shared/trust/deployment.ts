/** How a space is deployed, and the hints that depend on it. A `local` space is one that `cotal up` runs. */
import { existsSync } from "node:fs";
import { join } from "node:path";

export type Deployment = "local" | "compose" | "kubernetes";

/** `deploy/desk` writes this file into its copy of the operator's state. */
export const composeFile = (state: string): string => join(state, "run", "compose.json");

/** Containers have the setting. On the host of a Compose deployment, only the state directory shows it. */
export function deploymentOf(state?: string): Deployment {
  const named = process.env["COTAL_DEPLOYMENT"];
  if (named === "compose" || named === "kubernetes") return named;
  return state !== undefined && existsSync(composeFile(state)) ? "compose" : "local";
}

/** The command that creates missing keys and credentials, and sends the accounts to the broker. */
export function setupCommand(state?: string): string {
  return {
    local: "cotal up or cotal space add",
    compose: "docker compose run --rm --no-deps spaces",
    kubernetes: "kubectl rollout restart statefulset -l app.kubernetes.io/component=trust",
  }[deploymentOf(state)];
}

/** The command that restarts the provisioner. */
export function provisionerRestartCommand(): string {
  return {
    local: "cotal down and cotal up",
    compose: "docker compose restart provisioner",
    kubernetes: "kubectl rollout restart deployment -l app.kubernetes.io/component=provisioner",
  }[deploymentOf()];
}

/** What to do about a service that does not answer. Returns undefined unless it runs in a container. */
export function containerAdvice(service: string, state?: string): string | undefined {
  const selector = `-l app.kubernetes.io/component=${service}`;
  return {
    local: undefined,
    // Unlike `up`, `start` leaves the scale of each service as it is.
    compose: `read docker compose logs ${service}; if docker compose ps -a shows it stopped, run docker compose start`,
    kubernetes: `see why with kubectl get pods ${selector} and kubectl logs ${selector}`,
  }[deploymentOf(state)];
}

/** Says where to set the variables that agents need. */
export function agentVariableAdvice(names: string): string {
  return {
    local: `set ${names} before cotal up`,
    compose: `set ${names} in agents.env and run docker compose up -d --no-deps manager`,
    kubernetes: `set ${names} in the manager's environment and run helm upgrade`,
  }[deploymentOf()];
}
