/**
 * What an application adds to the CLI. `application.ts` registers it, and the commands find it here, so that none imports it.
 * Each part is loaded only by the commands that need it, which keeps start-up fast.
 */
import type { Command } from "commander";
import type { Tool } from "../shared/mcp/tool.ts";
import type { Finding } from "../shared/spaces/contract/provisioner-shapes.ts";
import type { Session } from "../shared/sdk/session/types.ts";
import type { PersonaInfo, StatusAnswer } from "../shared/agents/contract/manager-shapes.ts";
import type { ProjectHandlers } from "./console/project-handlers.ts";
import type { Invocation } from "./program.ts";
import type { Note } from "./spaces/doctor/server-findings.ts";
import type { TriggerHooks } from "./webhooks/triggers/hooks.ts";
import type { FollowRun, StepViews } from "./workflows/run/step-views.ts";
import type { McpOptions } from "./mcp/options.ts";

export type Register = (program: Command) => void;

export type CommandEntry = {
  readonly name: string;
  /** The line shown by `cotal help --all`. */
  readonly summary: string;
  /** Imports the function that adds the command to the program. */
  readonly load: () => Promise<Register>;
};

export type DoctorChecks = {
  /** From what the space's managers report. */
  readonly ofManagers: (status: StatusAnswer) => (Finding | Note)[];
  /** What the signed-in user owns. */
  readonly ofUser: (session: Session) => Promise<Note[]>;
  /** Returns the personas to check, if managers that have the same one cannot replace each other. */
  readonly personas: (session: Session, all: readonly PersonaInfo[]) => Promise<readonly PersonaInfo[]>;
};

/** What a user must change or check after an upgrade. */
export type UpgradeStep = Pick<Note, "message" | "next">;

export type CliApplication = {
  readonly commands: readonly CommandEntry[];
  /** By the name of a command of the core, what adds subcommands to it. */
  readonly subcommands: Readonly<Record<string, () => Promise<Register>>>;
  readonly stepViews: () => Promise<StepViews>;
  /** Shows the progress of its own runs in another way than step by step. */
  readonly follower: () => Promise<FollowRun>;
  readonly doctor: () => Promise<DoctorChecks>;
  /** For the project of a team file, which need not exist. */
  readonly upgradeSteps: () => Promise<(teamFile: string) => UpgradeStep[]>;
  readonly triggers: () => Promise<TriggerHooks>;
  /** Further tools of `cotal mcp`. */
  readonly mcpTools: (invocation: Invocation<McpOptions>) => Promise<Tool[]>;
  /** Further requests that the console can make about the project. */
  readonly projectRequests: () => Promise<ProjectHandlers>;
};

export let application: CliApplication | undefined;

export function registerApplication(given: CliApplication | undefined): void {
  application = given;
}
