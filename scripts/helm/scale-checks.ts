/** Checks that the value `instances` scales one space, and replaces no pod. */
import assert from "node:assert/strict";
import type { Cluster } from "./api-server.ts";
import { checkDaemon } from "./object-checks.ts";
import { RELEASE, environment, readRelease } from "./release.ts";

type Workload = { metadata: { name: string }; spec: { replicas: number; template: object } };

/** `upgrade` applies a setting on top of the installed `ci/full-values.yaml`. */
export function checkScaling(cluster: Cluster, upgrade: (setting: string) => void): void {
  const workloads = () =>
    new Map(cluster.list<Workload>("deployments,statefulsets").map(({ metadata, spec }) => [metadata.name, spec]));
  const before = workloads();
  const counts = ["delivery=5", "workflow=3", "provisioner=2", "auth-plane=3", "auth-edge=3", "serving=4", "a2a=3"];
  upgrade(counts.map((count) => `instances.lab.${count}`).join());
  const after = workloads();
  for (const [name, { template }] of before) assert.deepEqual(after.get(name)?.template, template, `${name} restarts`);
  const scaled = [...after].filter(([name, { replicas }]) => before.get(name)?.replicas !== replicas);
  assert.deepEqual(
    Object.fromEntries(scaled.map(([name, { replicas }]) => [name.replace(`${RELEASE}-`, ""), replicas])),
    { "delivery-lab": 3, "workflow-lab": 1, "auth-plane-lab": 1, "auth-edge": 3, serving: 4, a2a: 3 },
  );
  const { pod } = readRelease(cluster);
  assert.equal(environment(pod("delivery-lab"))["COTAL_SPACES"], "lab");
  checkDaemon("delivery", pod("delivery-lab"));
  checkDaemon("workflow", pod("workflow-lab"));
  checkDaemon("auth", pod("auth-plane-lab"));
}
