/** A real Kubernetes API server and its etcd, on 127.0.0.1. There are no nodes and no controllers. */
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { get } from "node:https";
import { freePort } from "../../test/support/broker/nats-server.ts";
import type { Sandbox } from "./sandbox.ts";

export const NAMESPACE = "agents";

export type Cluster = {
  readonly sandbox: Sandbox;
  readonly port: number;
  /** A self-signed certificate for 127.0.0.1 and its key, as PEM. */
  readonly tls: { readonly cert: string; readonly key: string };
  readonly kubectl: (...args: readonly string[]) => string;
  readonly list: <T>(kinds: string) => readonly T[];
  readonly create: (objects: readonly object[], ...args: readonly string[]) => void;
};

const flags = (values: Readonly<Record<string, string | number>>): string[] =>
  Object.entries(values).map(([name, value]) => `--${name}=${value}`);

export async function startCluster(sandbox: Sandbox): Promise<Cluster> {
  const [cert, key] = [sandbox.path("tls.crt"), sandbox.path("tls.key")];
  const request =
    "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1,DNS:localhost";
  sandbox.run([...request.split(" "), "-out", cert, "-keyout", key]);
  const tls = { cert: readFileSync(cert, "utf8"), key: readFileSync(key, "utf8") };
  const port = await freePort();
  const server = `https://127.0.0.1:${port}`;
  const token = randomUUID();
  const options = flags({
    "etcd-servers": await startEtcd(sandbox),
    "bind-address": "127.0.0.1",
    "advertise-address": "127.0.0.1",
    "endpoint-reconciler-type": "none",
    "secure-port": port,
    "tls-cert-file": cert,
    "tls-private-key-file": key,
    "token-auth-file": sandbox.write("tokens.csv", `${token},admin,admin,system:masters\n`),
    "authorization-mode": "RBAC",
    "service-account-issuer": server,
    "service-account-key-file": key,
    "service-account-signing-key-file": key,
    "service-cluster-ip-range": "10.96.0.0/24",
  });
  await sandbox.start("kube-apiserver", ["kube-apiserver", ...options]);
  await sandbox.waitFor("kube-apiserver", () => isReady(server, tls.cert));
  sandbox.write("kubeconfig", kubeconfig(server, cert, token));
  const kubectl: Cluster["kubectl"] = (...args) => sandbox.run(["kubectl", ...args]);
  return {
    sandbox,
    port,
    tls,
    kubectl,
    list: <T>(kinds: string) => (JSON.parse(kubectl("get", kinds, "-o=json")) as { items: T[] }).items,
    create: (items, ...args) => {
      const file = sandbox.write("objects.json", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
      kubectl("create", "-f", file, ...args);
    },
  };
}

async function startEtcd(sandbox: Sandbox): Promise<string> {
  const [client, peer] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
  const options = flags({
    "data-dir": sandbox.path("etcd"),
    "listen-client-urls": client,
    "advertise-client-urls": client,
    "listen-peer-urls": peer,
    "initial-advertise-peer-urls": peer,
    "initial-cluster": `default=${peer}`,
  });
  await sandbox.start("etcd", ["etcd", "--unsafe-no-fsync", ...options]);
  return client;
}

function isReady(server: string, ca: string): Promise<boolean> {
  return new Promise((resolve) => {
    const request = get(`${server}/readyz`, { ca }, (response) => resolve(response.resume().statusCode === 200));
    request.on("error", () => resolve(false));
  });
}

function kubeconfig(server: string, caFile: string, token: string): string {
  return JSON.stringify({
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name: "test", cluster: { server, "certificate-authority": caFile } }],
    users: [{ name: "test", user: { token } }],
    contexts: [{ name: "test", context: { cluster: "test", user: "test", namespace: NAMESPACE } }],
    "current-context": "test",
  });
}

/** Creates the namespace, and the objects that the chart's ci/ values expect a user to provide. */
export function createPrerequisites({ create, kubectl, tls }: Cluster): void {
  const core = (kind: string, name: string): object => ({ apiVersion: "v1", kind, metadata: { name } });
  const stringData = { "tls.crt": tls.cert, "tls.key": tls.key };
  create([
    core("Namespace", NAMESPACE),
    core("ServiceAccount", "default"),
    { ...core("Secret", "broker-tls"), stringData },
    { ...core("ConfigMap", "private-ca"), data: { "ca.crt": tls.cert } },
    ...["ServiceMonitor", "PrometheusRule"].map(monitoringDefinition),
  ]);
  kubectl("wait", "--for=condition=Established", "crd", "--all");
}

/** Unlike the Prometheus Operator's own definition, this accepts any `spec`. */
function monitoringDefinition(kind: string): object {
  const [group, plural] = ["monitoring.coreos.com", `${kind.toLowerCase()}s`];
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  const versions = [{ name: "v1", served: true, storage: true, schema }];
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${plural}.${group}` },
    spec: { group, scope: "Namespaced", names: { kind, plural }, versions },
  };
}
