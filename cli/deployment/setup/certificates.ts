/** The deployment's own certificate, and the authorities that its containers and people trust. */
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { Output } from "../../core/output/output.ts";
import { type Checkout, setOwner } from "../checkout.ts";
import { runProgram } from "../programs.ts";
import { FILES } from "./answers.ts";

const RENEW_BEFORE_MS = 60 * 86_400_000;
const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

export const certificatesIn = (...texts: readonly (string | undefined)[]): string[] => [
  ...new Set(texts.join("\n").match(PEM_CERTIFICATE)),
];

function isUsable(pem: string | undefined, host: string): boolean {
  if (pem === undefined) return false;
  const certificate = new X509Certificate(pem);
  const match = isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host);
  return match !== undefined && Date.parse(certificate.validTo) > Date.now() + RENEW_BEFORE_MS;
}

/** Creates the certificate if there is none for `host`, or renews one that expires soon. */
export async function writeCertificates(
  checkout: Checkout,
  host: string,
  trusted: readonly string[],
  out: Output,
): Promise<void> {
  if (!isUsable(checkout.read("deploy/tls/broker.pem"), host)) {
    await runProgram("create the certificate", ["sh", checkout.path("deploy/certificates"), host]);
    for (const file of ["deploy/ca.key", "deploy/tls", "deploy/tls/ca.pem"])
      setOwner(checkout.path(file), checkout.owner);
    out.lines(`Created a certificate for ${host}, valid for a year.`);
  }
  const all = certificatesIn(...trusted, checkout.read("deploy/tls/ca.pem"));
  checkout.write(FILES.authorities, `${all.join("\n")}\n`, "public");
}
