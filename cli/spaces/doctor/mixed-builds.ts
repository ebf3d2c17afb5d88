/** Reports daemons of a Compose deployment that run different builds of Cotal, however that came about. */
import type { Status } from "../../../launcher/container/status.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";

export const BUILDS_CHECK = "builds";

/** Returns `undefined` if the builds are not known, as without Prometheus. */
export function buildFindings(builds: Status["builds"] = []): Finding[] | undefined {
  if (builds.length === 0) return undefined;
  const servicesByBuild = new Map<string, Set<string>>();
  for (const { service, build = "unknown" } of builds)
    servicesByBuild.set(build, (servicesByBuild.get(build) ?? new Set<string>()).add(service));
  if (servicesByBuild.size === 1) return [];
  const groups = [...servicesByBuild].map(([build, services]) => `${build} (${[...services].toSorted().join(", ")})`);
  const message = `the daemons run different builds of Cotal: ${groups.join("; ")}`;
  const next = "unless containers are being replaced now, run deploy/upgrade";
  return [{ check: BUILDS_CHECK, level: "warning", message, next }];
}
