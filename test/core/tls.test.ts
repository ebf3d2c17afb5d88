/** Connections to a `tls://` address. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { PeerCertificate } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { type ConnectOptions, openConnection } from "../../shared/core/broker/connection/connect.ts";
import { checkDialedAddress } from "../../shared/core/broker/connection/tls.ts";
import { newAuthority } from "../support/http/certificates.ts";
import { type BrokerOptions, startBroker } from "../support/broker/nats-server.ts";

const { ca, issue } = newAuthority();

const certifiedAs = (address: string): BrokerOptions => ({
  config: (port, folder) => {
    const [{ cert, key }, file] = [issue(address), join(folder, "server.pem")];
    writeFileSync(file, cert + key);
    return `listen: "127.0.0.1:${port}"\ntls { cert_file: "${file}", key_file: "${file}", timeout: 30 }`;
  },
});

async function connectTo(options: BrokerOptions, tls: Pick<ConnectOptions, "tls">): Promise<unknown> {
  const broker = await startBroker(options);
  onTestFinished(broker.stop);
  const { nc, close } = await openConnection({
    servers: [`tls://127.0.0.1:${broker.port}`],
    name: "tls",
    inboxPrefix: "_INBOX_tls",
    reconnect: { kind: "single", attempts: 1 },
    timeoutMs: 30_000,
    ...tls,
  });
  onTestFinished(close);
  return nc.info;
}

test("a certificate must name the IP address that was dialed", async () => {
  expect(await connectTo(certifiedAs("127.0.0.1"), { tls: { ca } })).toMatchObject({ tls_required: true });
  await expect(connectTo(certifiedAs("192.0.2.1"), { tls: { ca } })).rejects.toThrow("ERR_TLS_CERT_ALTNAME_INVALID");
});

test("a broker without TLS is refused", async () => {
  await expect(connectTo({}, {})).rejects.toMatchObject({ cause: { message: "server does not support 'tls'" } });
});

test.each(["name", "address"])("a certificate for localhost is valid only on the loopback interface, by %s", (kind) => {
  const certificate = { subjectaltname: "DNS:localhost" } as PeerCertificate;
  const check = (remoteAddress: string) =>
    checkDialedAddress.call({ socket: { remoteAddress } }, kind === "name" ? "localhost" : remoteAddress, certificate);
  expect(check("127.0.0.1")).toBeUndefined();
  expect(check("192.0.2.1")).toMatchObject({ code: "ERR_TLS_CERT_ALTNAME_INVALID" });
});

test("a certificate for localhost is not valid for another name of the loopback interface", () => {
  const certificate = { subjectaltname: "DNS:localhost" } as PeerCertificate;
  const error = checkDialedAddress.call({ socket: { remoteAddress: "127.0.0.1" } }, "broker.test", certificate);
  expect(error).toMatchObject({ code: "ERR_TLS_CERT_ALTNAME_INVALID" });
});
