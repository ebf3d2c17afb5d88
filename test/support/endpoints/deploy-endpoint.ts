/** An endpoint with one kind of record and two events. */
import {
  type Host,
  defineCluster,
  defineRecord,
  handlersOf,
  hostEndpoint,
  z,
} from "../../../shared/sdk/endpoint/index.ts";

export const DEPLOY = "com.example.deploy";
export const release = defineRecord({ name: "release", spec: z.object({ image: z.string() }), status: z.string() });
export const deployed = { name: "deployed", schema: z.string() };
export const failed = { name: "failed", schema: z.string() };

const cluster = defineCluster({
  urn: `${DEPLOY}.v1`,
  revision: 1,
  attributes: [release],
  events: [deployed, failed],
  commands: [{ name: "ping", class: "ephemeral", effect: "read" }],
});

export function hostDeploy(options: Parameters<typeof hostEndpoint>[0]): Promise<Host> {
  const handlers = handlersOf(cluster, { ping: async () => undefined });
  return hostEndpoint(options, { endpoint: DEPLOY, clusters: [cluster], handlers });
}
