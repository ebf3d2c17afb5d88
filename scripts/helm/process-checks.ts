/** Starts the installed chart's programs as local processes, and checks how they share keys and that the space works. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, globSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { deliverAsGitHub, issueOpened } from "../../test/webhooks/support/webhooks.ts";
import { type Cluster, NAMESPACE } from "./api-server.ts";
import type { LocalPod, PreparePod } from "./local-pods.ts";
import { DAEMON_COMPONENTS, WEBHOOK_COMPONENTS } from "./object-checks.ts";
import { RELEASE, readRelease } from "./release.ts";
import type { Sandbox } from "./sandbox.ts";

const TRUST = "trust-0";
const BROKERS = ["broker-0", "broker-1", "broker-2"];
const DAEMON_PODS = DAEMON_COMPONENTS.map((name) => `${name}-0`);
const WEBHOOK_PODS = WEBHOOK_COMPONENTS.map((name) => `${name}-0`);
export const POD_NAMES = [TRUST, ...BROKERS, ...DAEMON_PODS, ...WEBHOOK_PODS];

export async function checkProcesses(cluster: Cluster, prepare: PreparePod): Promise<void> {
  const { sandbox } = cluster;
  // As on Kubernetes, the daemons start while their Secrets are empty and there is no broker.
  const daemons = await startPods(cluster, prepare, DAEMON_PODS);
  for (const { name } of daemons) await sandbox.waitFor(name, () => sandbox.log(name) !== "");
  const trust = prepare(readRelease(cluster), TRUST);
  await startTrust(cluster, trust);
  await sandbox.waitFor(TRUST, () => sandbox.log(TRUST).includes("Updated a Secret"));
  await waitForProbes(sandbox, await startPods(cluster, prepare, BROKERS));
  await sandbox.waitFor(TRUST, () => existsSync(trust.localise("/tmp/ready")));
  checkKeySeparation(cluster, trust);
  console.log("ok   the trust pod's program fills the Secrets, without the operator or identity keys");

  const withKeys = readRelease(cluster);
  for (const name of DAEMON_PODS) prepare(withKeys, name);
  await waitForProbes(sandbox, daemons);
  checkCli(sandbox, trust);
  console.log("ok   three brokers and all daemons pass their probes, store a message and pass cotal doctor");
  await checkWebhooks(cluster, prepare);
  console.log("ok   a delivery to the triggers' listener starts a run, and the notifier reports its end");

  await Promise.all(POD_NAMES.map((name) => sandbox.stop(name)));
  const { secrets } = readRelease(cluster);
  rmSync(trust.localise("/data"), { recursive: true });
  await startTrust(cluster, trust);
  await sandbox.waitFor(TRUST, () => sandbox.log(TRUST).includes("restore the volume"));
  await sandbox.stop(TRUST);
  assert.deepEqual(readRelease(cluster).secrets, secrets);
  console.log("ok   an empty trust volume does not replace the keys");
}

/** Uses a token of the chart's service account, so that its Role applies. */
function startTrust({ sandbox, kubectl, port, tls }: Cluster, { command, env }: LocalPod): Promise<void> {
  sandbox.write("account/token", kubectl("create", "token", `${RELEASE}-trust`));
  sandbox.write("account/namespace", NAMESPACE);
  sandbox.write("account/ca.crt", tls.cert);
  return sandbox.start(TRUST, command, {
    ...env,
    SERVICE_ACCOUNT_DIR: sandbox.path("account"),
    KUBERNETES_SERVICE_HOST: "127.0.0.1",
    KUBERNETES_SERVICE_PORT: String(port),
  });
}

async function startPods(cluster: Cluster, prepare: PreparePod, names: readonly string[]): Promise<LocalPod[]> {
  const release = readRelease(cluster);
  const pods = names.map((name) => prepare(release, name));
  for (const { name, command, env } of pods) await cluster.sandbox.start(name, command, env);
  return pods;
}

async function waitForProbes(sandbox: Sandbox, pods: readonly LocalPod[]): Promise<void> {
  for (const { name, probesPass } of pods) await sandbox.waitFor(name, probesPass);
}

function checkKeySeparation(cluster: Cluster, { localise }: LocalPod): void {
  const published = JSON.stringify([...readRelease(cluster).secrets]);
  for (const pattern of ["/data/state/trust/*.nk", "/data/state/spaces/main/trust/*.nk"]) {
    const files = globSync(localise(pattern));
    assert(files.length > 0, `no keys match ${pattern}`);
    for (const file of files) assert(!published.includes(readFileSync(file, "utf8").trim()), `${file} is in a Secret`);
  }
  const asTrust = `--as=system:serviceaccount:${NAMESPACE}:${RELEASE}-trust`;
  assert.throws(() => cluster.kubectl("get", "secret", "broker-tls", asTrust), /Forbidden/);
}

/** In a pod, the proxy container forwards the exchange's address. */
function redirectExchange({ localise }: LocalPod, file: string): void {
  const text = readFileSync(localise(file), "utf8").replace(/127\.0\.0\.1:\d+/, `${RELEASE}-auth-edge:7480`);
  writeFileSync(localise(file), localise(text));
}

/** A second trigger stands in for the receiver of notifications. */
async function checkWebhooks(cluster: Cluster, prepare: PreparePod): Promise<void> {
  const { sandbox } = cluster;
  const release = readRelease(cluster);
  const [triggers, notifier] = [prepare(release, "triggers-0"), prepare(release, "notifier-0")];
  for (const pod of [triggers, notifier]) {
    redirectExchange(pod, "/operator/exchange-main.json");
    await sandbox.start(pod.name, pod.command, pod.env);
  }
  await waitForProbes(sandbox, [triggers, notifier]);
  const shell = ({ env }: LocalPod, script: string): string =>
    sandbox.run(["sh", "-ec", `cotal() { node cli/bin.js "$@"; }; ${script}`], env);
  const secret = `whsec_${randomBytes(24).toString("base64")}`;
  const secretOption = `--secret-file ${sandbox.write("webhook-secret", secret)}`;
  const [first, second] = ["issues.js", "receiver.js"].map((name) => sandbox.write(name, "cotal.output(1);"));
  const listener = triggers.localise("http://127.0.0.1:7780");
  shell(triggers, `cotal run trigger set ${first} --event issues --sender alice ${secretOption}`);
  shell(triggers, `cotal run trigger set ${second} --scheme standard --event run.completed --rate 1 ${secretOption}`);
  shell(notifier, `echo ${listener}/receiver | cotal notify set --event run.completed ${secretOption}`);
  assert.match(shell(triggers, "cotal doctor"), /No problems.*triggers/);
  assert.equal((await deliverAsGitHub(`${listener}/issues`, secret, issueOpened("Crash"))).status, 202);
  await sandbox.waitFor(notifier.name, () => shell(triggers, "cotal run list --as trigger").includes("receiver.js"));
}

function checkCli(sandbox: Sandbox, trust: LocalPod): void {
  redirectExchange(trust, "/data/desk/run/exchange-main.json");
  const cotal = (...args: readonly string[]): string => sandbox.run(["node", "cli/bin.js", ...args], trust.env);
  cotal("send", "#general", "hello from the chart", "--as", "alice");
  assert.match(cotal("history", "#general", "--as", "alice"), /hello from the chart/);
  cotal("doctor", "--space", "main");
}
