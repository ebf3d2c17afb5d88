import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { builtinPublication, publicationFile } from "../../services/provisioner/endpoints/builtin-artifacts.ts";
import { BUILTIN_CLUSTERS } from "../../shared/profiles/builtin-contracts.ts";

/** Stores the built-in contracts in compiled form, so that the provisioner does not compile them at each start. */
export function writeContracts(dir: string): void {
  for (const endpoint of new Set(BUILTIN_CLUSTERS.map((cluster) => cluster.endpoint))) {
    const file = join(dir, publicationFile(endpoint));
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, JSON.stringify(builtinPublication(endpoint)));
  }
}
