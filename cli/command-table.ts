/** Lists the top-level commands. A command's module is loaded only when it runs, which keeps start-up fast. */
import type { Command } from "commander";

export type CommandEntry = {
  readonly name: string;
  /** The line shown by `cotal --help`. */
  readonly summary: string;
  /** Imports the function that adds the command to the program. */
  readonly load: () => Promise<(program: Command) => void>;
};

/** Commands by help heading, in display order. */
export const COMMAND_GROUPS: Readonly<Record<string, readonly CommandEntry[]>> = {
  "Run a space": [
    {
      name: "up",
      summary: "Start a space on this machine",
      load: async () => (await import("./spaces/commands/up.ts")).registerUp,
    },
    {
      name: "down",
      summary: "Stop the local space",
      load: async () => (await import("./spaces/commands/down.ts")).registerDown,
    },
    {
      name: "status",
      summary: "Show the state of the broker and services",
      load: async () => (await import("./spaces/commands/status.ts")).registerStatus,
    },
    {
      name: "doctor",
      summary: "Find problems and suggest fixes",
      load: async () => (await import("./spaces/commands/doctor.ts")).registerDoctor,
    },
  ],
  "Run a team of agents": [
    {
      name: "do",
      summary: "Have agents code, test, review and land a task",
      load: async () => (await import("./workflows/commands/do.ts")).registerDo,
    },
    {
      name: "init",
      summary: "Write an example team and workflow",
      load: async () => (await import("./agents/commands/init.ts")).registerInit,
    },
    {
      name: "team",
      summary: "Check, start or stop the team in cotal.yaml",
      load: async () => (await import("./agents/commands/team.ts")).registerTeam,
    },
    {
      name: "console",
      summary: "Open the web console",
      load: async () => (await import("./console/commands/console.ts")).registerConsole,
    },
    {
      name: "spawn",
      summary: "Start an agent from a persona",
      load: async () => (await import("./agents/commands/spawn.ts")).registerSpawn,
    },
    {
      name: "ps",
      summary: "List your agents",
      load: async () => (await import("./agents/commands/agent.ts")).registerPs,
    },
    {
      name: "logs",
      summary: "Print an agent's log",
      load: async () => (await import("./agents/commands/agent.ts")).registerLogs,
    },
    {
      name: "attach",
      summary: "Watch an agent and type to it",
      load: async () => (await import("./agents/commands/attach.ts")).registerAttach,
    },
    {
      name: "agent",
      summary: "Interrupt, pause, resume or restart an agent",
      load: async () => (await import("./agents/commands/agent.ts")).registerAgent,
    },
    {
      name: "despawn",
      summary: "Stop an agent for good",
      load: async () => (await import("./agents/commands/spawn.ts")).registerDespawn,
    },
    {
      name: "persona",
      summary: "List, add or remove personas",
      load: async () => (await import("./agents/commands/persona.ts")).registerPersona,
    },
    {
      name: "manager",
      summary: "Run your agents on this machine, in a shared space",
      load: async () => (await import("./agents/commands/manager.ts")).registerManager,
    },
    {
      name: "environment",
      summary: "Run an agent in its own Docker container",
      load: async () => (await import("./agents/commands/environment.ts")).registerEnvironment,
    },
  ],
  "Connect AI agents": [
    {
      name: "mcp",
      summary: "Serve MCP tools to an agent, or print a client's configuration",
      load: async () => (await import("./mcp/commands/mcp.ts")).registerMcp,
    },
  ],
  "Send and read messages": [
    {
      name: "send",
      summary: "Post to a channel",
      load: async () => (await import("./messaging/commands/send.ts")).registerSend,
    },
    {
      name: "dm",
      summary: "Send a direct message",
      load: async () => (await import("./messaging/commands/dm.ts")).registerDm,
    },
    {
      name: "ask",
      summary: "Send a request to one holder of a role",
      load: async () => (await import("./messaging/commands/ask.ts")).registerAsk,
    },
    {
      name: "task",
      summary: "Check or cancel a request sent with ask",
      load: async () => (await import("./messaging/commands/task.ts")).registerTask,
    },
    {
      name: "tail",
      summary: "Print messages as they arrive",
      load: async () => (await import("./messaging/commands/tail.ts")).registerTail,
    },
    {
      name: "history",
      summary: "Print a channel's recent messages",
      load: async () => (await import("./messaging/commands/history.ts")).registerHistory,
    },
    {
      name: "pending",
      summary: "Show messages awaiting delivery",
      load: async () => (await import("./messaging/commands/pending.ts")).registerPending,
    },
    {
      name: "trace",
      summary: "Show a message's delivery status",
      load: async () => (await import("./messaging/commands/trace.ts")).registerTrace,
    },
  ],
  "Find peers and channels": [
    {
      name: "who",
      summary: "List who is online",
      load: async () => (await import("./messaging/commands/who.ts")).registerWho,
    },
    {
      name: "channels",
      summary: "List channels",
      load: async () => (await import("./messaging/commands/channels.ts")).registerChannels,
    },
    {
      name: "channel",
      summary: "Configure or purge a channel",
      load: async () => (await import("./messaging/commands/channel-set.ts")).registerChannelSet,
    },
    {
      name: "join",
      summary: "Join a space and stay connected",
      load: async () => (await import("./messaging/commands/join.ts")).registerJoin,
    },
    {
      name: "leave",
      summary: "End a durable channel membership",
      load: async () => (await import("./messaging/commands/leave.ts")).registerLeave,
    },
  ],
  "Run workflows": [
    {
      name: "run",
      summary: "Check, simulate and run workflows",
      load: async () => (await import("./workflows/commands/run.ts")).registerRun,
    },
  ],
  "Call endpoints": [
    {
      name: "endpoints",
      summary: "List endpoints",
      load: async () => (await import("./endpoints/commands/endpoints.ts")).registerEndpoints,
    },
    {
      name: "describe",
      summary: "Show an endpoint's commands",
      load: async () => (await import("./endpoints/commands/endpoints.ts")).registerDescribe,
    },
    {
      name: "call",
      summary: "Run a command and print the reply",
      load: async () => (await import("./endpoints/commands/call.ts")).registerCall,
    },
    {
      name: "submit",
      summary: "Start an action and follow its progress",
      load: async () => (await import("./actions/commands/goal.ts")).registerSubmit,
    },
    {
      name: "goal",
      summary: "List, show, cancel or resume submitted work",
      load: async () => (await import("./actions/commands/goal.ts")).registerGoal,
    },
    {
      name: "pool",
      summary: "Show the depth, age and leases of work pools",
      load: async () => (await import("./pools/commands/pool.ts")).registerPool,
    },
    {
      name: "receipt",
      summary: "Print or verify a signed receipt",
      load: async () => (await import("./delegation/commands/receipt.ts")).registerReceipt,
    },
    {
      name: "cast",
      summary: "Send a command without waiting for a reply",
      load: async () => (await import("./endpoints/commands/call.ts")).registerCall,
    },
    {
      name: "scatter",
      summary: "Run a command on every instance",
      load: async () => (await import("./endpoints/commands/call.ts")).registerScatter,
    },
    {
      name: "watch",
      summary: "Print an endpoint's events or records as they change",
      load: async () => (await import("./endpoints/commands/watch.ts")).registerWatch,
    },
    {
      name: "endpoint",
      summary: "Assign endpoint names to owners",
      load: async () => (await import("./endpoints/commands/endpoint.ts")).registerEndpoint,
    },
    {
      name: "service",
      summary: "Manage your own services and their callers",
      load: async () => (await import("./user-services/commands/service.ts")).registerService,
    },
    {
      name: "serving",
      summary: "Accept and send durable commands over HTTP",
      load: async () => (await import("./serving/commands/serving.ts")).registerServing,
    },
  ],
  "Approve requests": [
    {
      name: "approvals",
      summary: "List requests that wait for your answer",
      load: async () => (await import("./checkpoints/commands/approvals.ts")).registerApprovals,
    },
    {
      name: "approve",
      summary: "Approve a request",
      load: async () => (await import("./checkpoints/commands/approvals.ts")).registerApprove,
    },
    {
      name: "deny",
      summary: "Deny a request",
      load: async () => (await import("./checkpoints/commands/approvals.ts")).registerDeny,
    },
  ],
  "Manage access": [
    {
      name: "login",
      summary: "Sign in",
      load: async () => (await import("./identity/commands/login.ts")).registerLogin,
    },
    {
      name: "logout",
      summary: "Sign out",
      load: async () => (await import("./identity/commands/logout.ts")).registerLogout,
    },
    {
      name: "whoami",
      summary: "Show the current identity",
      load: async () => (await import("./identity/commands/whoami.ts")).registerWhoami,
    },
    {
      name: "actor",
      summary: "Manage actors and their permissions",
      load: async () => (await import("./identity/commands/actor.ts")).registerActor,
    },
    {
      name: "handle",
      summary: "Lend rights to another actor",
      load: async () => (await import("./delegation/commands/handle.ts")).registerHandle,
    },
    {
      name: "mint",
      summary: "Create a credentials file",
      load: async () => (await import("./identity/commands/mint.ts")).registerMint,
    },
    {
      name: "deprovision",
      summary: "Remove an agent permanently",
      load: async () => (await import("./identity/commands/deprovision.ts")).registerDeprovision,
    },
  ],
  Administer: [
    {
      name: "broker",
      summary: "Install or locate nats-server",
      load: async () => (await import("./spaces/commands/broker.ts")).registerBroker,
    },
    {
      name: "space",
      summary: "Add or inspect a space",
      load: async () => (await import("./spaces/commands/space.ts")).registerSpace,
    },
    {
      name: "limits",
      summary: "Show or set history limits",
      load: async () => (await import("./spaces/commands/limits.ts")).registerLimits,
    },
    {
      name: "groups",
      summary: "Show or set the number of member groups",
      load: async () => (await import("./messaging/commands/groups.ts")).registerGroups,
    },
    {
      name: "backup",
      summary: "Back up a running space",
      load: async () => (await import("./backup/commands/backup.ts")).registerBackup,
    },
    {
      name: "restore",
      summary: "Restore a space from a backup",
      load: async () => (await import("./backup/commands/restore.ts")).registerRestore,
    },
    {
      name: "anchor",
      summary: "Manage the keys that may sign artifacts",
      load: async () => (await import("./delegation/commands/anchor.ts")).registerAnchor,
    },
    {
      name: "trait",
      summary: "Sign the guards and prices of commands",
      load: async () => (await import("./delegation/commands/trait.ts")).registerTrait,
    },
    {
      name: "keys",
      summary: "Rotate signing keys",
      load: async () => (await import("./identity/commands/keys.ts")).registerKeys,
    },
  ],
};
