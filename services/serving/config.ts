/** Settings of the serving gateway. */
import { type SettingValues, setting } from "../../shared/daemon/process/config.ts";
import { line, list, listenPort, onOff, urlOf, wholeNumber } from "../../shared/daemon/process/settings.ts";
import { defineDaemonConfig } from "../../shared/daemon/config.ts";

export const TLS_SOURCE = {
  name: "serving gateway",
  cert: "COTAL_SERVING_TLS_CERT",
  key: "COTAL_SERVING_TLS_KEY",
} as const;

const SETTINGS = {
  host: setting({
    env: "COTAL_SERVING_LISTEN",
    schema: line,
    default: "127.0.0.1",
    doc: "Listen address. Unless it is a loopback address, set a certificate or `COTAL_SERVING_PLAIN`.",
    example: "0.0.0.0",
  }),
  port: setting({
    env: "COTAL_SERVING_PORT",
    schema: listenPort,
    default: 7580,
    doc: "Port for `/serving/v1`, shared by all spaces. 0 picks a free port.",
    example: "443",
  }),
  portFile: setting({
    env: "COTAL_SERVING_PORT_FILE",
    schema: line.optional(),
    doc: "File with a saved port, which is used instead of `COTAL_SERVING_PORT`. If no port is saved or that port is taken, the gateway picks a free one and saves it. Set by the launcher.",
    example: "/var/lib/cotal/serving.port",
  }),
  url: setting({
    env: "COTAL_SERVING_URL",
    schema: urlOf("https", "http").optional(),
    doc: "The address at which callers reach the gateways. It is written into the profile file that each caller is given. Defaults to the loopback address.",
    example: "https://commands.example.com",
  }),
  hosts: setting({
    env: "COTAL_SERVING_HOSTS",
    schema: list,
    default: ["127.0.0.1", "localhost", "[::1]"],
    doc: "Names allowed in the Host header, without a port. The host of `COTAL_SERVING_URL` is always allowed.",
    example: "gateway-1.example.com,gateway-2.example.com",
  }),
  origins: setting({
    env: "COTAL_SERVING_ORIGINS",
    schema: list.optional(),
    doc: "Exact values allowed in the Origin header. By default, any request that has one is refused.",
    example: "https://commands.example.com",
  }),
  tlsCert: setting({
    env: TLS_SOURCE.cert,
    schema: line.optional(),
    doc: "Path of the PEM certificate chain. It is reloaded when it changes.",
    example: "/run/secrets/serving.crt",
  }),
  tlsKey: setting({
    env: TLS_SOURCE.key,
    schema: line.optional(),
    doc: "Path of the certificate's private key.",
    example: "/run/secrets/serving.key",
  }),
  plain: setting({
    env: "COTAL_SERVING_PLAIN",
    schema: onOff,
    default: false,
    doc: "Allow plain HTTP on any address, for use behind a proxy that terminates TLS.",
    example: "true",
  }),
  maxInputs: setting({
    env: "COTAL_SERVING_MAX_INPUTS",
    schema: wholeNumber(1, 1_000_000_000),
    default: 1_000_000,
    doc: "Storage quota: how many inputs (commands, replies and timeouts) a service may store. An operation normally takes two: its command and its reply. Further commands fail with `storage_full`.",
    example: "5000000",
  }),
  maxBacklog: setting({
    env: "COTAL_SERVING_MAX_BACKLOG",
    schema: wholeNumber(1, 1000),
    default: 1000,
    doc: "Backlog quota: how many stored inputs of one service may be waiting to be processed. Further commands fail with `backlog_full`.",
    example: "100",
  }),
};
export type ServingSettings = SettingValues<typeof SETTINGS>;

export const servingConfig = defineDaemonConfig("serving", { concurrency: 256, perCaller: 128 }, SETTINGS);
