/**
 * Opens a WebSocket to a broker, as a byte stream.
 *
 * Invariants
 * 1. A failure that shows a wrong address, scheme or certificate is `failed-precondition`, so that a first connection
 *    does not retry it. Any other is `unavailable`.
 * 2. Redirects are not followed, and no `Origin` header is sent.
 */
import { readFile } from "node:fs/promises";
import { Duplex } from "node:stream";
import type { TlsOptions } from "@nats-io/transport-node";
import type { ClientOptions, WebSocket } from "ws";
import { type CotalError, ErrorCode, notExecuted, systemCode } from "../../contract/errors.ts";

/** The protocol is a byte stream, so a write may be split anywhere. Proxies can limit the size of a frame. */
const MAX_FRAME_BYTES = 64 * 1024;
const TEMPORARY_STATUSES: ReadonlySet<number> = new Set([408, 429]);
const CERTIFICATE_ERROR = /CERT|^UNABLE_TO_(?:GET_ISSUER|VERIFY)|^INVALID_(?:CA|PURPOSE)$/;
const CHECK_PROXY = "check that the proxy and the broker's WebSocket listener are running";

/** Resolves once the broker has begun its greeting, which is left in the stream. */
export async function openWebSocket(url: URL, tls: TlsOptions | undefined, timeoutMs: number): Promise<Duplex> {
  const [{ WebSocket }, certificates] = await Promise.all([import("ws"), loadCertificates(tls ?? {})]);
  const socket = new WebSocket(url, { ...certificates, perMessageDeflate: false });
  const stream = streamOf(socket);
  return new Promise((resolve, reject) => {
    const fail = (error: CotalError): void => {
      clearTimeout(timer);
      reject(error);
      stream.destroy();
    };
    const onClose = (): void => fail(unavailable(url, "it closed the connection"));
    const timer = setTimeout(() => fail(unavailable(url, `no broker answered within ${timeoutMs} ms`)), timeoutMs);
    socket.on("error", (error) => fail(socketError(url, error)));
    socket.once("unexpected-response", (_request, response) => fail(statusError(url, response.statusCode ?? 0)));
    socket.once("close", onClose);
    socket.once("message", () => {
      clearTimeout(timer);
      socket.off("close", onClose);
      resolve(stream);
    });
  });
}

/** Unlike the stream of the `ws` package, it sends each write at once, so that closing loses no more than with TCP. */
function streamOf(socket: WebSocket): Duplex {
  const stream = new Duplex({
    allowHalfOpen: false,
    // nats.js reads without pausing.
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => {
      for (let start = 0; start < chunk.length; start += MAX_FRAME_BYTES) {
        socket.send(chunk.subarray(start, start + MAX_FRAME_BYTES));
      }
      done();
    },
    destroy: (error, done) => {
      socket.terminate();
      done(error);
    },
  });
  socket.on("message", (data) => stream.push(data));
  socket.on("close", () => stream.push(null));
  return stream;
}

async function loadCertificates(tls: TlsOptions): Promise<ClientOptions> {
  const { caFile, certFile, keyFile, handshakeFirst: _, ...options } = tls;
  const read = (file: string): Promise<Buffer> =>
    readFile(file).catch((cause: unknown) => {
      const message = `cannot read ${file} (${systemCode(cause) ?? "unknown error"})`;
      throw notExecuted(ErrorCode.FailedPrecondition, message, "correct the tls option");
    });
  return {
    ...options,
    ...(caFile !== undefined && { ca: await read(caFile) }),
    ...(certFile !== undefined && { cert: await read(certFile) }),
    ...(keyFile !== undefined && { key: await read(keyFile) }),
  };
}

function statusError(url: URL, status: number): CotalError {
  const reason = `the server answered with HTTP status ${status}`;
  if (status >= 500 || TEMPORARY_STATUSES.has(status)) return unavailable(url, reason);
  const scheme = url.protocol === "ws:" ? "use wss:// if the port has TLS, " : "";
  return wrongAddress(url, reason, `${scheme}check the path, and check that the proxy passes on the Upgrade header`);
}

function socketError(url: URL, error: Error): CotalError {
  const code = systemCode(error) ?? "";
  if (code.startsWith("HPE_")) {
    return wrongAddress(url, "the server does not speak HTTP", "for a broker's ordinary port, use nats:// or tls://");
  }
  if (code === "EPROTO" || code.startsWith("ERR_SSL_")) {
    const next = "use ws:// for a WebSocket port without TLS, or nats:// or tls:// for a broker's ordinary port";
    return wrongAddress(url, "the TLS handshake failed", next);
  }
  if (CERTIFICATE_ERROR.test(code)) {
    const next = "check its host name and validity dates; to trust a private CA, set NODE_EXTRA_CA_CERTS=FILE";
    return wrongAddress(url, `its certificate was rejected (${code})`, next);
  }
  return unavailable(url, code || error.message);
}

const wrongAddress = (url: URL, reason: string, next: string): CotalError =>
  notExecuted(ErrorCode.FailedPrecondition, `cannot open a WebSocket to ${url.href}: ${reason}`, next);

const unavailable = (url: URL, reason: string): CotalError =>
  notExecuted(ErrorCode.Unavailable, `cannot open a WebSocket to ${url.href}: ${reason}`, CHECK_PROXY);
