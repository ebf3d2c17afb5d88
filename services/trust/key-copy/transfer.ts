/**
 * Passes the copy of the keys between machines. Both sides show a certificate of the cluster's own authority.
 *
 * This does not use NATS, because a new machine needs the copy before its broker can start.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { type Server, createServer, get } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { tryReadFile } from "../../../shared/core/files.ts";

const TIMEOUT_MS = 20_000;

function tlsOptions(folder: string): { ca: Buffer; cert: Buffer; key: Buffer } {
  const read = (name: string): Buffer => readFileSync(join(folder, name));
  return { ca: read("ca.pem"), cert: read("cert.pem"), key: read("key.pem") };
}

export function createCopyServer(tlsFolder: string, file: string): Server {
  const options = { ...tlsOptions(tlsFolder), requestCert: true, handshakeTimeout: TIMEOUT_MS };
  return createServer(options, (_request, response) => {
    const copy = tryReadFile(file);
    response.writeHead(copy === undefined ? 503 : 200).end(copy);
  });
}

export async function fetchCopy(tlsFolder: string, url: string, stopping: AbortSignal): Promise<string> {
  try {
    const request = get(url, { ...tlsOptions(tlsFolder), agent: false, signal: stopping, timeout: TIMEOUT_MS });
    request.on("timeout", () => request.destroy(new Error("timed out"))).on("error", () => undefined);
    const [response] = (await once(request, "response")) as [IncomingMessage];
    const body = await text(response);
    if (response.statusCode !== 200) throw new Error("its renewer has not written them");
    return body;
  } catch (cause) {
    throw new CotalError(ErrorCode.Unavailable, `cannot copy the keys from ${url}: ${String(cause)}`, {
      next: "check the services keys and renewer on the first machine",
      cause,
    });
  }
}
