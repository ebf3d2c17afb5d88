/** Generates the broker's configuration file. It contains public JWTs but no private keys. */
import type { BrokerMonitor } from "../../shared/local/broker-monitor.ts";
import { REQUIRED_CONTROL_LINE } from "../../shared/profiles/size-limits.ts";

export type ServerConfig = {
  readonly host: string;
  readonly port: number;
  readonly monitor?: BrokerMonitor;
  readonly storeDir: string;
  readonly resolverDir: string;
  readonly pidFile: string;
  readonly maxPayload: number;
  readonly sync?: SyncMode;
  readonly webSocket?: WebSocketConfig | undefined;
  /** Removes the default limit of 1,000 consumers per stream. Brokers before 2.15 reject the setting. */
  readonly unlimitedConsumers?: boolean;
  /** Omitted for an open broker, which has no authentication. */
  readonly trust?: OperatorConfig;
};

export type WebSocketConfig = { readonly port: number; readonly origins: readonly string[] };

export type OperatorConfig = {
  readonly operatorJwt: string;
  readonly systemAccount: string;
  readonly systemJwt: string;
};

/**
 * Each call subscribes to its own wildcard reply subject (§13.2), and the broker scans its whole subject cache on every
 * such subscribe and unsubscribe. Disabling the cache cuts the broker's CPU time per call by about 80%.
 */
export const NO_SUBJECT_CACHE = "disable_sublist_cache: true";

/**
 * By default the broker keeps the JWTs of 10,000 closed connections in memory, for monitoring. A run connects again after
 * every wait, and its JWT lists all its permissions.
 */
export const FEW_CLOSED_CLIENTS = "max_closed_clients: 100";

/** Whether the broker syncs a write before it confirms it, or up to a second later. */
export type SyncMode = "1s" | "always";
export const DEFAULT_SYNC: SyncMode = "always";

const syncConfigText = (mode: SyncMode): string => `sync_interval: "${mode}"`;
export const SYNC_INTERVAL = syncConfigText(DEFAULT_SYNC);

/**
 * For the `cluster` block, where they apply only to routes. By default a server keeps a dead peer's subscriptions for
 * 90 seconds, and sends them their share of each queue group's requests.
 */
export const ROUTE_PINGS = 'ping_interval: "2s", ping_max: 2';

export function serverConfigText(config: ServerConfig): string {
  const limits = config.unlimitedConsumers === true ? ", limits { default_max_consumers: -1 }" : "";
  const common = [
    `listen: ${quoted(`${config.host}:${config.port}`)}`,
    ...(config.monitor === undefined ? [] : [monitorConfigText(config.monitor)]),
    `pid_file: ${quoted(config.pidFile)}`,
    `max_control_line: ${REQUIRED_CONTROL_LINE}`,
    `max_payload: ${config.maxPayload}`,
    'write_deadline: "10s"',
    NO_SUBJECT_CACHE,
    FEW_CLOSED_CLIENTS,
    // Applies when the launcher sets a log file. Without it, rotated logs are never deleted.
    "logfile_max_num: 3",
    `jetstream { store_dir: ${quoted(config.storeDir)}, ${syncConfigText(config.sync ?? DEFAULT_SYNC)}${limits} }`,
    ...(config.webSocket === undefined ? [] : [webSocketConfigText(config.host, config.webSocket)]),
  ];
  if (config.trust === undefined) return [...common, ""].join("\n");
  return [
    ...common,
    "resolver {",
    "  type: full",
    `  dir: ${quoted(config.resolverDir)}`,
    "  allow_delete: false",
    '  interval: "2m"',
    '  timeout: "1s"',
    "}",
    operatorConfigText(config.trust),
  ].join("\n");
}

/** With port -1, the broker chooses a free one. */
const monitorConfigText = ({ path, portsFolder }: BrokerMonitor): string =>
  `http: "127.0.0.1:-1", http_base_path: ${quoted(path)}, ports_file_dir: ${quoted(portsFolder)}`;

/** With an empty list the broker would accept every origin. No page can have this one, because `.invalid` is reserved. */
const NO_PAGE = "https://none.invalid";

/** The listener has no TLS, which a proxy provides. Clients that send no `Origin` header are always accepted. */
export function webSocketConfigText(host: string, { port, origins }: WebSocketConfig): string {
  const allowed = (origins.length === 0 ? [NO_PAGE] : origins).map(quoted).join(", ");
  return `websocket { listen: ${quoted(`${host}:${port}`)}, no_tls: true, allowed_origins: [${allowed}] }`;
}

/** The operator settings alone, for inclusion in a custom configuration. */
export function operatorConfigText({ operatorJwt, systemAccount, systemJwt }: OperatorConfig): string {
  return [
    `operator: ${quoted(operatorJwt)}`,
    `system_account: ${quoted(systemAccount)}`,
    `resolver_preload { ${systemAccount}: ${quoted(systemJwt)} }`,
    "",
  ].join("\n");
}

const quoted = (text: string): string => JSON.stringify(text);
