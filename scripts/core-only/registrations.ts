/** The text of each registration in a checkout that has no application. */
export const EMPTY_REGISTRATIONS: Readonly<Record<string, string>> = {
  "cli/application.ts": "export {};",
  "cli/deployment/application.ts": `
    import type { Output } from "../core/output/output.ts";
    import type { Checkout } from "./checkout.ts";
    type Step = (checkout: Checkout, args: readonly string[], out: Output) => Promise<void>;
    export const ADDED_STEPS: ReadonlyMap<string, Step> | undefined = new Map();`,
  "console/server/application.ts": `
    export { NO_OUTCOMES as OUTCOMES } from "./extension.ts";
    export const ADDED_PROCEDURES = {};`,
  "console/web/application.ts": "export {};",
  "services/manager/application.ts": `
    import type { ManagerApplication } from "./extension.ts";
    export const APPLICATION = undefined as ManagerApplication | undefined;
    export const ADDED_SETTINGS = {};`,
  "services/manager/runner/application.ts": `
    type WorktreeEnvironment = (own: NodeJS.ProcessEnv, worktree: object) => Record<string, string>;
    export const worktreeEnvironment = undefined as WorktreeEnvironment | undefined;`,
  "services/workflow/application.ts": `
    import type { ManagerStep, WorkflowApplication } from "./extension.ts";
    export const APPLICATION = undefined as WorkflowApplication | undefined;
    export const MANAGER_STEPS: ReadonlyMap<string, ManagerStep> = new Map();`,
  "exports/source/agents.ts": `export * from "../../shared/sdk/agents/index.ts";`,
  "shared/application/contract.ts": `
    import type { BuiltinCluster } from "../endpoints/contract/builtin.ts";
    import type { BuiltInWorkflow } from "../workflows/contract/built-in.ts";
    export const ADDED_CLUSTERS: readonly BuiltinCluster[] = [];
    export const BUILT_IN_WORKFLOW = undefined as BuiltInWorkflow | undefined;`,
  "shared/application/language/steps.ts": `
    import type { AddedSteps } from "../../workflows/language/library/step-table.ts";
    export const ADDED_STEPS: AddedSteps | undefined = undefined;`,
};
