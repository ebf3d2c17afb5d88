/** Describes an endpoint from its stored contract, for when no instance can. */
import { type FetchArtifact } from "./closure.ts";
import { commandClosure } from "./contract.ts";
import { type Descriptor, describeReserved } from "./descriptor.ts";
import { fetchClusterClosure } from "./resolve.ts";

export async function describeClusters(
  digests: readonly string[],
  fetch: FetchArtifact,
): Promise<Pick<Descriptor, "clusters" | "commands" | "reservedCommands">> {
  const closures = await Promise.all(digests.map((digest) => fetchClusterClosure(digest, fetch)));
  const commands = closures.flatMap(({ document: { urn, commands: declared }, form }) =>
    declared.map((command) => ({
      ...command,
      cluster: urn,
      contractDigest: commandClosure(urn, command, form).digest,
    })),
  );
  const clusters = closures.map(({ document: { urn, revision }, digest }) => ({ urn, revision, digest }));
  return { clusters, commands, ...describeReserved(commands) };
}
