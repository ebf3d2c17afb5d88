/** Reads the installed chart's objects from the API server. The types have only the fields that the checks use. */
import assert from "node:assert/strict";
import type { Cluster } from "./api-server.ts";
import type { Env } from "./sandbox.ts";

export const RELEASE = "cotal";

type Container = {
  readonly image: string;
  readonly command: readonly string[];
  readonly env: readonly { name: string; value?: string }[];
  readonly volumeMounts: readonly { name: string; mountPath: string }[];
} & {
  readonly [Probe in "startupProbe" | "readinessProbe" | "livenessProbe"]?: {
    httpGet?: { path: string };
    exec?: { command: readonly string[] };
  };
};

export type VolumeSource = {
  readonly configMap?: { name: string };
  readonly secret?: { name?: string; secretName?: string; items?: readonly { key: string; path: string }[] };
  readonly projected?: { sources: readonly VolumeSource[] };
};

export type PodSpec = {
  readonly containers: readonly [Container, ...Container[]];
  readonly volumes: readonly (VolumeSource & { name: string })[];
  readonly automountServiceAccountToken?: boolean;
};

type Item = {
  readonly kind: string;
  readonly metadata: { name: string };
  readonly data?: Env;
  readonly spec?: { template: { spec: PodSpec }; volumeClaimTemplates?: readonly { metadata: { name: string } }[] };
};

export type Release = {
  /** A component's pod, including the volumes that its StatefulSet would add. */
  readonly pod: (component: string) => PodSpec;
  /** The text of each file in a volume, by path. */
  readonly files: (source: VolumeSource) => Env;
  /** The files of each of the chart's Secrets, by its name. */
  readonly secrets: ReadonlyMap<string, Env>;
};

export function readRelease(cluster: Cluster): Release {
  const objects = cluster.list<Item>("deployments,statefulsets,configmaps,secrets");
  const find = (kinds: readonly string[], name: string | undefined): Item =>
    objects.find((item) => kinds.includes(item.kind) && item.metadata.name === name) ?? assert.fail(`no ${name}`);
  const files = ({ configMap, secret, projected }: VolumeSource): Env => {
    if (projected) return Object.fromEntries(projected.sources.flatMap((source) => Object.entries(files(source))));
    if (configMap) return find(["ConfigMap"], configMap.name).data ?? {};
    if (!secret) return {};
    const all = decode(find(["Secret"], secret.secretName ?? secret.name));
    if (!secret.items) return all;
    return Object.fromEntries(secret.items.map(({ key, path }) => [path, all[key] ?? assert.fail(`no ${key}`)]));
  };
  const pod = (component: string): PodSpec => {
    const { spec } = find(["Deployment", "StatefulSet"], `${RELEASE}-${component}`);
    assert(spec);
    const claims = (spec.volumeClaimTemplates ?? []).map(({ metadata: { name } }) => ({
      name,
      persistentVolumeClaim: { claimName: name },
    }));
    return { ...spec.template.spec, volumes: [...spec.template.spec.volumes, ...claims] };
  };
  const secrets = objects.filter(({ kind, metadata }) => kind === "Secret" && metadata.name.startsWith(RELEASE));
  return { pod, files, secrets: new Map(secrets.map((secret) => [secret.metadata.name, decode(secret)])) };
}

function decode({ data = {} }: Item): Env {
  return Object.fromEntries(Object.entries(data).map(([key, text]) => [key, Buffer.from(text, "base64").toString()]));
}

export function environment({ containers: [{ env }] }: PodSpec): Env {
  return Object.fromEntries(env.map(({ name, value = "" }) => [name, value]));
}
