/** Starts the gateway according to the settings: its address, port and TLS. */
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { onSavedPort } from "../../../shared/daemon/http/saved-port.ts";
import type { TlsFiles } from "../../../shared/daemon/http/tls.ts";
import { type ServingSettings, TLS_SOURCE } from "../config.ts";
import { type Gateway, type GatewayOptions, startGateway } from "./http.ts";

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
    : onSavedPort(portFile, start, options.telemetry.portChanged));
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
