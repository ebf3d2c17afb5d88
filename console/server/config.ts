/** Settings of the console server. */
import { type SettingValues, defineConfig, setting } from "../../shared/daemon/process/config.ts";
import { brokerAddresses, line, list, listenPort, urlOf, wholeNumber } from "../../shared/daemon/process/settings.ts";

const SETTINGS = {
  servers: setting({
    env: "COTAL_SERVERS",
    schema: brokerAddresses,
    doc: "Broker addresses.",
    example: "nats://broker:4222",
  }),
  space: setting({
    env: "COTAL_CONSOLE_SPACE",
    schema: line,
    default: "main",
    doc: "The space to show.",
    example: "main",
  }),
  listen: setting({
    env: "COTAL_CONSOLE_LISTEN",
    schema: line,
    default: "127.0.0.1",
    doc: "The address to listen on.",
    example: "0.0.0.0",
  }),
  port: setting({
    env: "COTAL_CONSOLE_PORT",
    schema: listenPort,
    default: 7680,
    doc: "The port to listen on.",
    example: "7680",
  }),
  metricsPort: setting({
    env: "COTAL_CONSOLE_METRICS_PORT",
    schema: listenPort.optional(),
    doc: "A port on `COTAL_CONSOLE_LISTEN` that serves `/metrics` without a sign-in.",
    example: "9464",
  }),
  url: setting({
    env: "COTAL_CONSOLE_URL",
    schema: urlOf("http", "https").optional(),
    doc: "The origin at which browsers reach the console, if that is not 127.0.0.1 on `COTAL_CONSOLE_PORT`. It must use https or a loopback address.",
    example: "https://console.example.com",
  }),
  hosts: setting({
    env: "COTAL_CONSOLE_HOSTS",
    schema: list.optional(),
    doc: "Other `Host` headers to accept from `cotal console`.",
    example: "console:7680",
  }),
  exchange: setting({
    env: "COTAL_CONSOLE_EXCHANGE",
    schema: urlOf("http", "https").optional(),
    doc: "The space's public token exchange. It enables sign-in at the identity provider.",
    example: "https://auth.example.com",
  }),
  actorRate: setting({
    env: "COTAL_CONSOLE_ACTOR_RATE",
    schema: wholeNumber(1, 1_000_000),
    default: 6000,
    doc: "Maximum requests per minute from the browsers of one signed-in actor. That many may also arrive at once. Further ones get 429.",
    example: "12000",
  }),
  addressRate: setting({
    env: "COTAL_CONSOLE_ADDRESS_RATE",
    schema: wholeNumber(1, 1_000_000),
    default: 600,
    doc: "The same limit for one address's requests without a sign-in, such as attempts to sign in.",
    example: "1200",
  }),
};

export const consoleConfig = defineConfig("COTAL_CONSOLE_", SETTINGS);
export type ConsoleSettings = SettingValues<typeof SETTINGS>;
