/** The deployment's own certificate, and the authorities that its containers and people trust. */
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { Output } from "../../core/output/output.ts";
import { type Checkout, setOwner } from "../checkout.ts";
import { runProgram } from "../programs.ts";
import { FILES } from "./answers.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";

const CERTIFICATE = "deploy/tls/broker.pem";
const RENEW_BEFORE_MS = 60 * 86_400_000;
const PEM_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

export const certificatesIn = (...texts: readonly (string | undefined)[]): string[] => [
  ...new Set(texts.join("\n").match(PEM_CERTIFICATE)),
];

function readCertificate(checkout: Checkout): X509Certificate | undefined {
  const pem = checkout.read(CERTIFICATE);
  return pem === undefined ? undefined : new X509Certificate(pem);
}

const covers = (certificate: X509Certificate | undefined, name: string): boolean =>
  (isIP(name) === 0 ? certificate?.checkHost(name) : certificate?.checkIP(name)) !== undefined;

const expiresSoon = (certificate: X509Certificate | undefined): boolean =>
  certificate === undefined || Date.parse(certificate.validTo) < Date.now() + RENEW_BEFORE_MS;

/** Node lists them as in `DNS:broker, IP Address:127.0.0.1`. */
function namesOf(certificate: X509Certificate | undefined): string[] {
  return (certificate?.subjectAltName?.split(", ") ?? []).map((entry) => entry.slice(entry.indexOf(":") + 1));
}

async function createCertificate(checkout: Checkout, names: readonly string[]): Promise<void> {
  await runProgram("create the certificate", ["sh", checkout.path("deploy/certificates"), ...new Set(names)]);
  for (const file of ["deploy/ca.key", "deploy/tls", "deploy/tls/ca.pem"])
    setOwner(checkout.path(file), checkout.owner);
}

export function writeAuthorities(checkout: Checkout, trusted: readonly (string | undefined)[]): void {
  const all = certificatesIn(...trusted, checkout.read("deploy/tls/ca.pem"));
  checkout.write(FILES.authorities, `${all.join("\n")}\n`, "public");
}

/** Creates the certificate if there is none for `host`, or renews one that expires soon. */
export async function writeCertificates(
  checkout: Checkout,
  host: string,
  trusted: readonly string[],
  out: Output,
): Promise<void> {
  const current = readCertificate(checkout);
  if (!covers(current, host) || expiresSoon(current)) {
    await createCertificate(checkout, [host]);
    out.lines(`Created a certificate for ${host}, valid for a year.`);
  }
  writeAuthorities(checkout, trusted);
}

/** Adds the names of a cluster's brokers to the certificate, and renews it if it expires soon. */
export async function coverNames(checkout: Checkout, names: readonly string[], out: Output): Promise<void> {
  const current = readCertificate(checkout);
  const missing = names.filter((name) => !covers(current, name));
  const isOperatorsOwn = current !== undefined && !checkout.has("deploy/ca.key");
  if (missing.length === 0 && (isOperatorsOwn || !expiresSoon(current))) return;
  if (isOperatorsOwn) {
    const message = `${CERTIFICATE} does not cover ${missing.join(", ")}`;
    throw notExecuted(ErrorCode.FailedPrecondition, message, "get a certificate with those names from your authority");
  }
  await createCertificate(checkout, [...namesOf(current), ...names]);
  out.lines(`Created a certificate for ${names.join(", ")}, valid for a year.`);
}
