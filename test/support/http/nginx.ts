/** Runs nginx with the configuration in the manual, on one port of 127.0.0.1. */
import { mkdirSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { execa } from "execa";
import { blockWith } from "../programs/documented.ts";
import { until } from "../until.ts";
import type { Certificate } from "./certificates.ts";

export type NginxPorts = { readonly https: number; readonly webSocket: number; readonly exchange: number };
export type Nginx = { readonly start: () => Promise<void>; readonly stop: () => Promise<void> };

const isListening = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => (socket.destroy(), resolve(true)));
    socket.on("error", () => resolve(false));
  });

/** Writes nginx's files to `folder`. Only the ports and the certificate's path differ from the manual. */
export function configureNginx(folder: string, ports: NginxPorts, { cert, key }: Certificate): Nginx {
  mkdirSync(folder);
  const server = blockWith("operate/websocket.md", "proxy_pass")
    .replace("listen 443", `listen 127.0.0.1:${ports.https}`)
    .replace("127.0.0.1:8080", `127.0.0.1:${ports.webSocket}`)
    .replace("127.0.0.1:8443", `127.0.0.1:${ports.exchange}`)
    .replaceAll("/etc/ssl/cotal", folder);
  writeFileSync(join(folder, "fullchain.pem"), cert, { mode: 0o600 });
  writeFileSync(join(folder, "privkey.pem"), key, { mode: 0o600 });
  return nginxWith(folder, ports.https, server);
}

/** A server without TLS, which has only these locations. */
export function plainNginx(folder: string, port: number, locations: readonly string[]): Nginx {
  mkdirSync(folder);
  return nginxWith(folder, port, `server { listen 127.0.0.1:${port};\n${locations.join("\n")}\n}`);
}

function nginxWith(folder: string, port: number, server: string): Nginx {
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);
  const config = `daemon off; master_process off; pid nginx.pid; events {}
    http { access_log off; ${temporary.join(" ")}\n${server}\n}`;
  writeFileSync(join(folder, "nginx.conf"), config);
  const run = () => execa("/usr/sbin/nginx", ["-p", folder, "-c", "nginx.conf", "-e", "stderr"], { reject: false });
  let running: ReturnType<typeof run> | undefined;
  return {
    start: async () => {
      running = run();
      const exited = running.then(({ message }) => Promise.reject(new Error(`nginx exited: ${message}`)));
      await Promise.race([exited, until("nginx listens", () => isListening(port))]);
    },
    stop: async () => {
      running?.kill();
      await running;
    },
  };
}
