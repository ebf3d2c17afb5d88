/** Compares the source of two versions. Nothing is recorded, so there is no list that could be edited to pass. */
import { breakingFileChanges } from "./manual-files.ts";
import { schemaContracts } from "./types/json-schema.ts";
import { breakingTypeChanges, newRequiredFields } from "./types/shape.ts";
import { sourceContracts } from "./types/source-contracts.ts";

const contractsOf = async (root: string) => [...sourceContracts(root), ...(await schemaContracts(root))];

/** Returns a function that lists what the version under `root` breaks for the programs of a release. */
export async function compareWith(root: string) {
  const current = await contractsOf(root);
  return async (releaseRoot: string): Promise<string[]> => {
    const released = await contractsOf(releaseRoot);
    return [
      ...breakingTypeChanges(released, current),
      ...newRequiredFields(released, current),
      ...breakingFileChanges(releaseRoot, root),
    ];
  };
}
