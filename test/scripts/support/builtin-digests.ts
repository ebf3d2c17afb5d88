/** The digests of every built-in contract, which depend on the fields of each schema and on their order. */
import { BUILTIN_CLUSTERS, builtinContract } from "../../../shared/profiles/builtin-contracts.ts";

export const digests = BUILTIN_CLUSTERS.map(({ endpoint }) => builtinContract(endpoint).clusterDigests);
