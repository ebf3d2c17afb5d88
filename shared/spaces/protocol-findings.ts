/** Reports running instances with a different discovery protocol version, which callers reject (§11). */
import { PROTOCOL_VERSION } from "../endpoints/contract/schema/descriptor.ts";
import type { Finding } from "./contract/provisioner-shapes.ts";
import type { ListedEndpoint } from "../endpoints/contract/registry.ts";

const STOPPED = "stopped";

export function protocolFindings(entries: readonly ListedEndpoint[]): Finding[] {
  return entries
    .filter(({ protocol, state }) => protocol.v !== PROTOCOL_VERSION && state !== STOPPED)
    .map(({ endpoint, instanceId, protocol: { v } }) => ({
      check: "protocol",
      level: "warning",
      message: `instance ${instanceId} of ${endpoint} uses protocol version ${v}, but callers support ${PROTOCOL_VERSION}`,
      next:
        v > PROTOCOL_VERSION
          ? "upgrade the callers; they reject this instance until then"
          : "upgrade the instance; callers reject it until then",
    }));
}
