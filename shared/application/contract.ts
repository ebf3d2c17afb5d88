/** What every program may need to know of the application: its commands, and the workflow that users may import. */
import { DO_WORKFLOW } from "../../coding/contract/do-workflow.ts";
import { WORKSPACE_CLUSTER } from "../../coding/contract/workspace.ts";
import type { BuiltinCluster } from "../endpoints/contract/builtin.ts";
import type { BuiltInWorkflow } from "../workflows/contract/built-in.ts";

/** The manager serves these. Permissions are derived from them, as from the core's. */
export const ADDED_CLUSTERS: readonly BuiltinCluster[] = [WORKSPACE_CLUSTER];

export const BUILT_IN_WORKFLOW: BuiltInWorkflow | undefined = DO_WORKFLOW;
