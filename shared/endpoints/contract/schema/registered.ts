/** Describes an endpoint from its stored contract, for when no instance can. */
import { type FetchArtifact, documentClosure } from "./closure.ts";
import { contractDocument } from "./contract.ts";
import { type Descriptor, describeReserved } from "./descriptor.ts";
import { fetchCluster } from "./resolve.ts";

export async function describeClusters(
  digests: readonly string[],
  fetch: FetchArtifact,
): Promise<Pick<Descriptor, "clusters" | "commands" | "reservedCommands">> {
  const documents = await Promise.all(
    digests.map(async (digest) => ({ ...(await fetchCluster(digest, fetch)), digest })),
  );
  const commands = documents.flatMap(({ urn, commands: declared }) =>
    declared.map((command) => ({
      ...command,
      cluster: urn,
      contractDigest: documentClosure(contractDocument(urn, command)).digest,
    })),
  );
  const clusters = documents.map(({ urn, revision, digest }) => ({ urn, revision, digest }));
  return { clusters, commands, ...describeReserved(commands) };
}
