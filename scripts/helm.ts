/**
 * `npm run test:helm`: tests deploy/helm/cotal against its own API server on 127.0.0.1. It is not part of CI.
 * See docs/operate/kubernetes.md.
 */
import assert from "node:assert/strict";
import { checkAlerts } from "./helm/alert-checks.ts";
import { createPrerequisites, startCluster } from "./helm/api-server.ts";
import { localPods } from "./helm/local-pods.ts";
import { checkDaemons, checkOtherPods, checkPodAdmission, checkTeamPods } from "./helm/object-checks.ts";
import { POD_NAMES, checkProcesses } from "./helm/process-checks.ts";
import { requirePrograms } from "./helm/programs.ts";
import { RELEASE, readRelease } from "./helm/release.ts";
import { Sandbox } from "./helm/sandbox.ts";
import { checkScaling } from "./helm/scale-checks.ts";

const CHART = "deploy/helm/cotal";
const VARIANTS = ["trial", "proxy", "full"];
const INVALID_VALUES: Readonly<Record<string, RegExp>> = {
  "auth.devIssuer=false": /no identity provider/,
  "auth.audience=cotal": /must be set together/,
  "exchange.tlsSecret=tls": /cannot use the development issuer/,
  "spaces={My_Space}": /does not match pattern/,
  "instances.lab.delivery=3": /no such space/,
  "instances.main.delivery=1": /lower daemons.delivery.replicas/,
  "broker.replicas=5": /not allowed/,
};

requirePrograms(["helm", "kubectl", "kube-apiserver", "etcd", "openssl", "promtool", "wget"]);
await using sandbox = new Sandbox();
const helm = (...args: readonly string[]): string => sandbox.run(["helm", ...args]);
const values = (variant: string): string => `--values=${CHART}/ci/${variant}-values.yaml`;

for (const variant of VARIANTS) helm("lint", "--strict", CHART, values(variant));
helm("lint", "--strict", CHART, values("full"), `--values=${CHART}/values-small.yaml`, "--set=restoring=true");
// As after `helm upgrade --reuse-values` from a chart that lacked these values.
assert.doesNotMatch(
  helm(
    "template",
    CHART,
    values("full"),
    "--set=console=null,instances=null,restoring=null,repositories=null,triggers=null,notifier=null",
  ),
  /component: console/,
);
for (const [setting, error] of Object.entries(INVALID_VALUES)) {
  assert.throws(() => helm("template", CHART, values("trial"), "--set", setting), error);
}
console.log("ok   helm lint passes, and invalid values are rejected");

const cluster = await startCluster(sandbox);
createPrerequisites(cluster);
const prepare = await localPods(sandbox, POD_NAMES);
// The storage class is that of the full variant, because an upgrade cannot change it.
const install = (...args: readonly string[]): string =>
  helm("upgrade", "--install", RELEASE, CHART, "--set=storageClass=fast", ...args);

install(
  values("trial"),
  "--set=broker.tlsSecret=broker-tls,extraCaConfigMap=private-ca,triggers.enabled=true,notifier.enabled=true",
);
console.log("ok   the API server accepts the chart");
await checkProcesses(cluster, prepare);

// The Secret with the operator's credential exists only while a pod needs it.
const keys = [...readRelease(cluster).secrets].filter(([name]) => name !== `${RELEASE}-operator`);
for (const variant of VARIANTS) {
  install(values(variant));
  const release = readRelease(cluster);
  for (const [name, files] of keys) assert.deepEqual(release.secrets.get(name), files);
  checkDaemons(release);
  checkOtherPods(release);
  checkPodAdmission(cluster, release);
  const broker = prepare(release, "broker-0");
  sandbox.run([...broker.command, "-t"], broker.env);
  console.log(`ok   ${variant}: the upgrade keeps the keys; settings, pods and the broker's configuration are valid`);
}
checkTeamPods(cluster, readRelease(cluster));
console.log("ok   each repository has its own manager, image and token");
checkScaling(cluster, (setting) => install(values("full"), "--set", setting));
console.log("ok   scaling a space adds pods with only its keys, and changes no other pod");
checkAlerts(cluster);
console.log("ok   alerts are limited to the release, link to the runbook, and fire on the metrics of Kubernetes");
