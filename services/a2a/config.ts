/** Settings of the A2A server. */
import { A2A_PORT } from "../../shared/a2a/contract/server.ts";
import { defineDaemonConfig } from "../../shared/daemon/config.ts";
import { type SettingValues, setting } from "../../shared/daemon/process/config.ts";
import { line, listenPort, urlOf } from "../../shared/daemon/process/settings.ts";
import { DEFAULT_OPEN_CALLS } from "./http/limits.ts";

const SETTINGS = {
  host: setting({
    env: "COTAL_A2A_LISTEN",
    schema: line,
    default: "127.0.0.1",
    doc: "Listen address. The server has no TLS, so use another address only on a private network or behind a proxy.",
    example: "0.0.0.0",
  }),
  port: setting({
    env: "COTAL_A2A_PORT",
    schema: listenPort,
    default: A2A_PORT,
    doc: "Port for the publications of all spaces. 0 picks a free port.",
    example: "8080",
  }),
  portFile: setting({
    env: "COTAL_A2A_PORT_FILE",
    schema: line.optional(),
    doc: "File with a saved port, which is tried before `COTAL_A2A_PORT`. If that port is taken, the server picks a free one and saves it. Set by the launcher.",
    example: "/var/lib/cotal/a2a.port",
  }),
  url: setting({
    env: "COTAL_A2A_URL",
    schema: urlOf("https", "http").optional(),
    doc: "The address at which callers reach the servers, which `cotal agent publish` prints. A card that is fetched from that host also has its path. Defaults to the loopback address.",
    example: "https://agents.example.com",
  }),
  exchange: setting({
    env: "COTAL_A2A_EXCHANGE",
    schema: line,
    default: "http://auth-edge:{port}",
    doc: "Where callers are signed in: the token exchange's URL, or the file in which the auth service records it. `{port}` is 7480 for the first of `COTAL_SPACES`, 7481 for the second, and so on.",
    example: "https://auth.example.com",
  }),
};
export type A2aSettings = SettingValues<typeof SETTINGS>;

export const a2aConfig = defineDaemonConfig("a2a", DEFAULT_OPEN_CALLS, SETTINGS);
