/**
 * Generates docs/reference/settings.md: daemon settings, CLI environment variables and the layout of the state
 * directory.
 */
import { KeyFile, LedgerFile, REQUESTER_FILE } from "../../shared/identity/keys/daemon-folder.ts";
import { DAEMONS, DAEMON_NAMES, type DaemonName, hasSigningKeys } from "../../shared/identity/keys/daemons.ts";
import { loginPath } from "../../shared/local/sign-in/login-file.ts";
import { DEFAULT_PORT, launcherPaths } from "../../shared/local/state-folder.ts";
import { consoleConfig } from "../../console/server/config.ts";
import { authConfig } from "../../services/auth/config.ts";
import { deliveryConfig } from "../../services/delivery/config.ts";
import { provisionerConfig } from "../../services/provisioner/config.ts";
import { type Config, describeConfig } from "../../shared/daemon/process/config.ts";
import { AuthFile } from "../../shared/identity/keys/auth-folder.ts";
import { DeliveryFile } from "../../shared/identity/keys/delivery-folder.ts";
import { ProvisionerFile, trustPaths } from "../../shared/identity/keys/folder.ts";
import type { Generated } from "./generated.ts";
import { code, generatedNotice, table } from "./markdown.ts";
import { a2aConfig } from "../../services/a2a/config.ts";
import { servingConfig } from "../../services/serving/config.ts";
import { managerConfig } from "../../services/manager/config.ts";
import { workflowConfig } from "../../services/workflow/config.ts";

export const CONFIGURATION_FILE = "docs/reference/settings.md";

/** Maps a file name to its description. */
type FileDocs = Readonly<Record<string, string>>;

const SIGNER_FILES: FileDocs = {
  [KeyFile.FrontSigner]: "Signing key of the front account",
  [KeyFile.StoreSigner]: "Signing key of the store account",
  [KeyFile.OwnerSecret]: "Secret from which owner tokens are derived",
};

const REQUESTER_FILES: FileDocs = {
  [REQUESTER_FILE]: "Credential that can only request the daemon's other credentials",
};

const KEY_FILES: FileDocs = {
  [KeyFile.Uid]: "The daemon's lifecycle UID",
  [KeyFile.Space]: "The space's accounts",
};

const LEDGER_FILES: FileDocs = {
  [LedgerFile.LedgerUid]: "Lifecycle UID under which the daemon writes the ledger",
  [LedgerFile.Issued]:
    "List of the credentials that the trust program minted, for this daemon to record if it writes the space's ledger",
};

/** Each daemon's settings, and its files other than the common ones above. */
const DAEMON_DOCS: Record<DaemonName, { config: Pick<Config<unknown>, "settings">; files?: FileDocs }> = {
  provisioner: {
    config: provisionerConfig,
    files: { ...LEDGER_FILES, [ProvisionerFile.SpaceName]: "The space's name" },
  },
  auth: {
    config: authConfig,
    files: {
      ...LEDGER_FILES,
      [AuthFile.AuthSigner]: "Signing key of the auth account",
      [AuthFile.CalloutUser]: "Key of the user that receives auth callout requests",
      [AuthFile.Curve]: "Encryption key for the auth callout",
      [AuthFile.Bearer]: "Signing key for bearer tokens",
    },
  },
  manager: { config: managerConfig },
  delivery: {
    config: deliveryConfig,
    files: {
      [DeliveryFile.Evictor]:
        "System-account credential that lists and closes connections; renewed by the trust program",
      [DeliveryFile.Observer]: "System-account credential that lists subscriptions; renewed by the trust program",
    },
  },
  workflow: { config: workflowConfig, files: {} },
  serving: { config: servingConfig, files: {} },
  a2a: { config: a2aConfig, files: {} },
};

const INTRO = `# Settings

${generatedNotice()}

Settings are environment variables. A space started with \`cotal up\` needs none. A flag overrides the environment, which
overrides the default. An empty variable counts as unset. A daemon with invalid settings reports all of them and exits
with code 2. Secrets are always given as file paths.

Each daemon's table is complete, so shared settings are repeated. The [glossary](glossary.md) defines the
terms, such as launcher, token exchange and trust program. The security model explains the
[flood limits](security.md#flood-limits).
`;

const CLI_ENVIRONMENT: readonly (readonly [string, string, string])[] = [
  [
    "COTAL_STATE",
    "`$XDG_STATE_HOME/cotal`, else `~/.local/state/cotal`",
    "The state directory. Overridden by `--state DIR`.",
  ],
  [
    "COTAL_SERVER",
    "the broker started from the state directory",
    "Broker address or join link. For a cluster, list every broker's address, separated by commas. Overridden by `--server`.",
  ],
  [
    "COTAL_IDP_ISSUER",
    "provided by the space's token exchange",
    "The issuer that `cotal login` uses. Overridden by `--issuer`.",
  ],
  [
    "COTAL_IDP_CLIENT_ID",
    "provided by the space's token exchange",
    "The client ID that `cotal login` uses. Overridden by `--client-id`.",
  ],
  [
    "COTAL_IDP_CLIENT_SECRET",
    "provided by the space's token exchange",
    "That client's secret, if its provider requires one.",
  ],
  ["COTAL_SECRET_FILE", "unset", "For an SDK program: the file that [`fromSecret`](sdk.md#fromsecret) reads."],
  [
    "COTAL_TEAM_SECRETS",
    "`spaces/SPACE/teams/NAME` in the state directory",
    "Where `cotal team up` stores the secrets of a [team's actors](team-files.md#applications).",
  ],
  [
    "COTAL_TEAM_FILES",
    "unset",
    "A volume that the manager mounts at the same path, to which `cotal team up` copies personas and programs. An [application under Compose](../operate/application.md) sets it.",
  ],
  ["COTAL_WITHOUT", "unset", "Optional services that `cotal up` does not start. Overridden by `--without`."],
  ["COTAL_SLEEP", "unset", "With `off` for `cotal up`, no [space sleeps](local-spaces.md#sleeping-spaces)."],
  ["COTAL_BROKER_WEBSOCKET", "unset", "For `cotal up`: the [WebSocket](../operate/websocket.md) port, or `off`."],
  ["COTAL_NOTIFY_DESKTOP", "unset", "With `off`, only `cotal notify desktop on` turns on desktop notifications."],
  ["COTAL_CONSOLE_URL", "unset", "The console that notifications link to. Overridden by `cotal notify set --console`."],
  ["COTAL_HEALTH_PORT", "unset", "The port of `/metrics` for `cotal notify serve` and `cotal run trigger serve`."],
  ["COTAL_CONSOLE_ADDRESS", "unset", "A running console that `cotal console` signs in to. Overridden by `--url`."],
  ["COTAL_DEPLOYMENT", "unset", "`compose` or `kubernetes`, so that hints name its commands. Both set it."],
  ["COTAL_HELM_RELEASE", "unset", "`NAMESPACE/RELEASE`, for the `kubectl` commands in hints. The Helm chart sets it."],
  ["COTAL_HELM_DAEMONS", "unset", "The daemons that `cotal doctor` expects to answer. The Helm chart sets it."],
  ["COTAL_STRICT", "`false`", "Turns on [strict mode](protocol.md#strict-mode), also in the SDK."],
  ["NO_COLOR", "unset", "Any value disables coloured output."],
  [
    "NODE_EXTRA_CA_CERTS",
    "unset",
    "PEM file of additional certificate authorities, for a broker or token exchange with a private certificate.",
  ],
  [
    "NATS_SERVER_BIN",
    "unset",
    "Path to nats-server 2.12 or newer. It overrides the [other choices](../operate/broker.md).",
  ],
  [
    "COTAL_BROKER_MIRROR",
    "unset",
    "A mirror of the NATS project's release downloads, used when a broker is installed.",
  ],
];

export function generateConfiguration(): Generated[] {
  const text = [
    INTRO,
    "## The command line\n",
    table(
      ["variable", "default", "meaning"],
      CLI_ENVIRONMENT.map(([name, fallback, meaning]) => [code(name), fallback, meaning]),
    ),
    "Of the daemon settings in your shell, `cotal up` passes on only `COTAL_DELIVERY_*`, `COTAL_WORKFLOW_*`, `COTAL_A2A_*` and",
    "`COTAL_SERVING_*` (except their key folders and the files that it sets), and `COTAL_MANAGER_CAPACITY`, `COTAL_MANAGER_KEEP_AWAKE`,",
    "`COTAL_MANAGER_KEEP_FAILED_SECONDS`, `COTAL_MANAGER_STANDBY_SECONDS`,",
    "`COTAL_MANAGER_EXECUTION`, `COTAL_MANAGER_WORKSPACE`, `COTAL_MANAGER_WORKTREES`, `COTAL_MANAGER_PERSONAS`,",
    "`COTAL_MANAGER_MAX_STORED_MIB`, `COTAL_MANAGER_MOVE_AFTER_SECONDS`, `COTAL_MANAGER_A2A_ORIGINS`,",
    "`COTAL_MANAGER_MIN_FREE_MIB`, `COTAL_MANAGER_REPOSITORY`, `COTAL_MANAGER_BRANCH` and `COTAL_MANAGER_FORGE*`. It also passes on",
    "`COTAL_MAX_CREDENTIAL_SECONDS`, `COTAL_STRICT`, `COTAL_FLOOD_RESPONSE`, `COTAL_WEB_ORIGINS`,",
    "`COTAL_AUTH_CLIENT_SERVERS`, `COTAL_AUTH_REGISTER_AT_BROKER`, `COTAL_AUTH_SERVICE_ENDPOINTS` and each daemon's `COTAL_<DAEMON>_REQUEST_RATE`.\n",
    "## Ports\n",
    `Under \`cotal up\` the broker listens on 127.0.0.1, on port ${DEFAULT_PORT} unless you pass \`--port\`. The state directory`,
    "remembers the port. The broker's monitoring routes are on a free port of that address, under a secret path.",
    "Each daemon serves `/livez`, `/readyz` and `/metrics` on its own port, which it logs.",
    "For each space, the auth service also serves a token exchange for local programs on a free port of 127.0.0.1. It writes",
    "the address and access secret to the file named by `COTAL_AUTH_LOOPBACK_FILE`. `COTAL_AUTH_PUBLIC` adds a public exchange\nover TLS.",
    "Each exchange also serves the keys that verify bearer tokens at `/jwks`, and its space's health at `/livez` and `/readyz`.\n",
    ...DAEMON_NAMES.flatMap((name) => [`## The daemon ${code(name)}\n`, settingsTable(DAEMON_DOCS[name].config)]),
    "## The console server\n",
    settingsTable(consoleConfig),
    "## The state directory\n",
    "Folders have mode 0700, and files that hold secrets have mode 0600. Each program reads only its own files.",
    "Front, store and auth are the space's [three NATS accounts](../development/architecture.md#three-accounts-per-space).\n",
    table(["path", "contents", "read by"], stateRows()),
  ].join("\n");
  return [{ file: CONFIGURATION_FILE, text: `${text.trimEnd()}\n` }];
}

function settingsTable(config: Pick<Config<unknown>, "settings">): string {
  return table(
    ["variable", "default", "meaning", "example"],
    describeConfig(config).map(({ name, default: fallback, meaning, example }) => [
      code(name),
      /^(?:required|unset)$/.test(fallback) ? fallback : code(fallback),
      meaning,
      code(example),
    ]),
  );
}

function stateRows(): string[][] {
  const trust = trustPaths("<state>");
  const launcher = launcherPaths("<state>");
  const space = "<space>";
  const rows: readonly (readonly [string, string, string])[] = [
    [trust.operatorKey, "The broker's operator key", "trust program"],
    [trust.operatorJwt, "The operator JWT", "trust program, broker"],
    [trust.systemKey, "The system account's identity key", "trust program"],
    [trust.systemSigner, "The system account's signing key", "trust program"],
    [trust.systemJwt, "The system account's JWT", "trust program, broker"],
    [trust.spaceTrust(space), "Identity keys of the space's three accounts, and its revocation list", "trust program"],
    ...DAEMON_NAMES.flatMap((name) =>
      Object.entries({
        ...(hasSigningKeys(name) ? SIGNER_FILES : REQUESTER_FILES),
        ...KEY_FILES,
        ...DAEMON_DOCS[name].files,
      }).map(([file, contents]) => [`${trust.keys(name, space)}/${file}`, contents, DAEMONS[name].title] as const),
    ),
    [trust.sentinel(space), "Sentinel JWT, which clients present with a bearer token; not secret", "command line"],
    [trust.operatorCreds(space), "The operator's credential", "command line"],
    [trust.agentCreds(space, "<actor>"), "The credential used for `--as <actor>`", "command line"],
    [
      `${trust.agents(space)}/<actor>.uid`,
      "The lifecycle UID used for `--as <actor>` in an open space",
      "command line",
    ],
    [loginPath({ state: "<state>", space }), "The signed-in user and their tokens", "command line"],
    [
      `${trust.agents(space)}/pending`,
      "Keys of credentials that are still being minted, kept so that an interrupted mint can be repeated",
      "command line",
    ],
    [
      `${trust.space(space)}/webhooks`,
      "Settings and secrets of notifications and triggers, and unsent notifications",
      "command line",
    ],
    [trust.lock, "Lock held while keys or accounts change", "trust program"],
    [trust.initialiserLock, "Lock held while container volumes are prepared", "container initialiser"],
    [trust.commandLock(space), "Lock held while a command writes its files", "command line"],
    [trust.loginLock(space), "Lock held while a command renews or changes the sign-in", "command line"],
    ["<state>/broker", "The broker's configuration, accounts and data", "broker"],
    [launcher.savedSettings, "The port and auth mode chosen at the first start, and the data format", "launcher"],
    [launcher.dataVersion, "How many migrations the directory has had", "launcher"],
    [launcher.backups, "Copies of the directory from before migrations", "you"],
    [launcher.record, "The running processes", "launcher, command line"],
    [launcher.log("<name>"), "The size-limited log of one process", "you"],
  ];
  return rows.map(([path, what, reader]) => [code(path), what, reader]);
}
