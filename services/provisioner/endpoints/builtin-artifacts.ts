/** What the provisioner publishes for a built-in endpoint. */
import { join } from "node:path";
import { readIfThere } from "../../../shared/core/files.ts";
import type { Artifact } from "../../../shared/endpoints/contract/schema/artifact.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { builtinContract } from "../../../shared/profiles/builtin-contracts.ts";
import { artifactsOf } from "../../../shared/endpoints/contract/schema/contract.ts";
import { reservedSchemas } from "./reserved-schemas.ts";

export type ArtifactText = Pick<Artifact, "digest" | "text">;
type Publication = { readonly clusterDigests: readonly string[]; readonly artifacts: readonly ArtifactText[] };

/** Where the build stores a publication, relative to its root, so that no start has to compile every contract. */
export const publicationFile = (endpoint: EndpointName): string => join("contracts", `${endpoint}.json`);

export function builtinPublication(endpoint: EndpointName): Publication {
  // In a build, this module is one directory below the root. A checkout has no such file.
  const built = readIfThere(join(import.meta.dirname, "..", publicationFile(endpoint)));
  if (built !== undefined) return JSON.parse(built) as Publication;
  const { clusterDigests, artifacts } = builtinContract(endpoint);
  const reserved = endpoint === EndpointName.Provisioner ? reservedSchemas() : [];
  const all = [...artifacts, ...artifactsOf(reserved.flatMap(({ input, output }) => [input, output]))];
  return {
    clusterDigests,
    artifacts: [...new Map(all.map(({ digest, text }) => [digest, { digest, text }])).values()],
  };
}
