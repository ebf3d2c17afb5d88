/** Checks of the installed objects that need no running daemon. */
import assert from "node:assert/strict";
import { consoleConfig } from "../../console/server/config.ts";
import { authConfig } from "../../services/auth/config.ts";
import { idpSettings } from "../../services/auth/idp-settings.ts";
import { loopbackListeners } from "../../services/auth/loopback-listeners.ts";
import { publicListeners } from "../../services/auth/public-listeners.ts";
import { deliveryConfig } from "../../services/delivery/config.ts";
import { variableNames } from "../../shared/daemon/process/config.ts";
import { managerConfig } from "../../services/manager/config.ts";
import { provisionerConfig } from "../../services/provisioner/config.ts";
import { a2aConfig } from "../../services/a2a/config.ts";
import { servingConfig } from "../../services/serving/config.ts";
import { workflowConfig } from "../../services/workflow/config.ts";
import { DAEMONS, DAEMON_NAMES, type DaemonName } from "../../shared/identity/keys/daemons.ts";
import { type Cluster, NAMESPACE } from "./api-server.ts";
import { type PodSpec, RELEASE, type Release, environment } from "./release.ts";

export const DAEMON_COMPONENTS = DAEMON_NAMES.flatMap((name) => DAEMONS[name].containers);
export const WEBHOOK_COMPONENTS = ["triggers", "notifier"];

const CONFIGS = {
  auth: authConfig,
  delivery: deliveryConfig,
  manager: managerConfig,
  provisioner: provisionerConfig,
  serving: servingConfig,
  a2a: a2aConfig,
  workflow: workflowConfig,
} satisfies Record<DaemonName, unknown>;

/** Each daemon has the right command, valid settings, and access to only its own keys. */
export function checkDaemons(release: Release): void {
  for (const name of DAEMON_NAMES) {
    for (const component of DAEMONS[name].containers) checkDaemon(name, release.pod(component));
  }
}

export function checkDaemon(name: DaemonName, pod: PodSpec): void {
  const node = name === "manager" ? "cotal-node" : "node";
  const command = [node, `--max-semi-space-size=${DAEMONS[name].semiSpaceMib}`, `services/${name}/main.ts`];
  assert.deepEqual(pod.containers[0].command, command);

  const env = environment(pod);
  const { values } = CONFIGS[name].read({ env });
  const settings = variableNames(CONFIGS[name].settings);
  const known = new Set<string>([...settings, "COTAL_DEPLOYMENT", "COTAL_HELM_RELEASE"]);
  for (const key of Object.keys(env)) assert(known.has(key) || !key.startsWith("COTAL_"), `${name} ignores ${key}`);
  if (name === "auth") {
    for (const parse of [idpSettings, loopbackListeners, publicListeners]) parse(authConfig.read({ env }).values);
  }

  const mounted = pod.volumes.flatMap(({ secret }) => secret?.secretName ?? []);
  assert.deepEqual(
    mounted.filter((secret) => secret.startsWith(RELEASE)),
    values.spaces.map((space) => `${RELEASE}-keys-${name}-${space}`),
  );
  assert.equal(pod.automountServiceAccountToken, false);
}

/** Each repository has its own manager, and the listener and the notifier have no keys. Needs `ci/full-values.yaml`. */
export function checkTeamPods(cluster: Cluster, release: Release): void {
  const managers = ["manager", "manager-acme-billing"].map((component) => {
    const pod = release.pod(component);
    checkDaemon("manager", pod);
    const { repository, branch, forgePollMs } = managerConfig.read({ env: environment(pod) }).values;
    const token = pod.volumes.find(({ name }) => name === "forge")?.secret?.secretName;
    return [repository, branch, forgePollMs, token, pod.containers[0].image];
  });
  assert.deepEqual(managers, [
    ["https://git.example.com/acme/shop.git", "develop", 30_000, "shop-token", "example.com/cotal-agents:1"],
    ["https://git.example.com/Acme/Billing.git", undefined, 10_000, "billing-token", "example.com/cotal-python:1"],
  ]);
  for (const component of WEBHOOK_COMPONENTS) {
    const { volumes, automountServiceAccountToken } = release.pod(component);
    assert.deepEqual(
      volumes.flatMap(({ secret }) => secret?.secretName ?? []),
      [`${RELEASE}-operator`],
    );
    assert.equal(automountServiceAccountToken, false);
  }
  submitPods(cluster, release, "restricted", WEBHOOK_COMPONENTS);
  submitPods(cluster, release, "baseline", ["manager-acme-billing"]);
}

/** Submits the pods that the controllers would create, under the Pod Security Standards. */
function submitPods(
  { kubectl, create }: Cluster,
  release: Release,
  level: string,
  components: readonly string[],
): void {
  kubectl("label", "--overwrite", "namespace", NAMESPACE, `pod-security.kubernetes.io/enforce=${level}`);
  const pods = components.map((name) => ({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name },
    spec: release.pod(name),
  }));
  create(pods, "--dry-run=server");
}

export function checkPodAdmission(cluster: Cluster, release: Release): void {
  const submit = (level: string, components: readonly string[]): void =>
    submitPods(cluster, release, level, components);
  assert.throws(() => submit("restricted", ["manager"]), /violates PodSecurity/);
  submit("restricted", ["broker", "trust", "console", ...DAEMON_COMPONENTS.filter((name) => name !== "manager")]);
  submit("baseline", ["manager"]);
}

/** The console has valid settings and no keys, and every container of Cotal's image knows where it runs. */
export function checkOtherPods(release: Release): void {
  const pod = release.pod("console");
  assert.deepEqual(consoleConfig.read({ env: environment(pod) }).warnings, []);
  assert(pod.volumes.every(({ secret }) => secret === undefined) && pod.automountServiceAccountToken === false);
  for (const component of ["trust", "console", ...DAEMON_COMPONENTS]) {
    for (const { env } of release.pod(component).containers) {
      assert.partialDeepStrictEqual(env, [
        { name: "COTAL_DEPLOYMENT", value: "kubernetes" },
        { name: "COTAL_HELM_RELEASE", value: `${NAMESPACE}/${RELEASE}` },
      ]);
    }
  }
}
