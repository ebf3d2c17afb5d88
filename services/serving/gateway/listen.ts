/** Starts the gateway according to the settings: its address, port and TLS. */
import { randomInt } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { wholeNumber } from "../../../shared/daemon/process/settings.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import type { TlsFiles } from "../../../shared/daemon/http/tls.ts";
import { writePrivateInSharedFolder } from "../../../shared/identity/keys/folder.ts";
import { type ServingSettings, TLS_SOURCE } from "../config.ts";
import { type Gateway, type GatewayOptions, startGateway } from "./http.ts";

/** Below the ports that systems assign to outgoing connections, so that a saved port is likely to stay free. */
const PORT_RANGE = [12_000, 20_000] as const;
const MAX_ATTEMPTS = 20;
const LOOPBACK = ["127.0.0.1", "localhost", "::1"];

export async function listen(
  settings: ServingSettings,
  options: Pick<GatewayOptions, "realm" | "telemetry" | "bodyTimeoutMs">,
): Promise<Gateway & { readonly url: string }> {
  const { host, url, portFile, origins = [] } = settings;
  const tls = tlsFiles(settings);
  const hosts = [...settings.hosts, ...(url === undefined ? [] : [new URL(url).hostname])].map((name) =>
    name.toLowerCase(),
  );
  const start = (port: number): Promise<Gateway> => startGateway({ ...options, host, port, tls, hosts, origins });
  const gateway = await (portFile === undefined
    ? start(settings.port)
    : startOnSavedPort(portFile, start, options.telemetry.portChanged));
  const local = `${tls === undefined ? "http" : "https"}://${host === "::1" ? "[::1]" : "127.0.0.1"}:${gateway.port}`;
  return { ...gateway, url: url ?? local };
}

function tlsFiles({ host, plain, tlsCert: cert, tlsKey: key }: ServingSettings): TlsFiles | undefined {
  if (cert !== undefined && key !== undefined) return { cert, key };
  if (cert === undefined && key === undefined && (plain || LOOPBACK.includes(host))) return undefined;
  throw badRequest(
    "the serving gateway needs a certificate and its key",
    `set ${TLS_SOURCE.cert} and ${TLS_SOURCE.key}; or, behind a proxy that terminates TLS, set only COTAL_SERVING_PLAIN=true`,
  );
}

/** Reuses the port saved in `file`. If there is none or it is taken, picks a random one and saves that. */
async function startOnSavedPort(
  file: string,
  start: (port: number) => Promise<Gateway>,
  onChange: (from: number, to: number) => void,
): Promise<Gateway> {
  const saved = existsSync(file) ? wholeNumber(1, 65_535).safeParse(readFileSync(file, "utf8").trim()).data : undefined;
  for (let attempt = 1; ; attempt += 1) {
    try {
      const gateway = await start(attempt === 1 && saved !== undefined ? saved : randomInt(...PORT_RANGE));
      if (gateway.port === saved) return gateway;
      writePrivateInSharedFolder(file, String(gateway.port));
      if (saved !== undefined) onChange(saved, gateway.port);
      return gateway;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE" || attempt === MAX_ATTEMPTS) throw error;
    }
  }
}
