/**
 * The certificates with which a cluster's brokers and machines recognise each other. They have an authority of their
 * own, because a route is fully trusted, and the token exchange holds the key of the clients' certificate.
 */
import { X509Certificate, randomBytes } from "node:crypto";
import { flushFile, renameDurably } from "../../../shared/core/durable-files.ts";
import { CONTAINER_USER, type Checkout, setOwner } from "../checkout.ts";
import { BROKERS, type Cluster } from "../description.ts";
import { runProgram } from "../programs.ts";

export const CLUSTER_KEYS = "deploy/cluster-keys";
/** Encrypts the keys that the other machines store for the first. See `services/trust/key-copy/copy.ts`. */
export const RECOVERY_KEY = `${CLUSTER_KEYS}/recovery.key`;
export const clusterKeysOf = (broker: string): string => `${CLUSTER_KEYS}/${broker}`;

const AUTHORITY = { key: `${CLUSTER_KEYS}/ca.key`, certificate: `${CLUSTER_KEYS}/ca.pem` };
/** Thirty years. Nothing renews these certificates, and their expiry would stop the cluster. */
const VALID_DAYS = "10950";

type Pair = typeof AUTHORITY;

/** Keeps a key that exists, so that an interruption never leaves a certificate beside another key. */
async function certify(checkout: Checkout, pair: Pair, options: readonly string[]): Promise<void> {
  const create = async (file: string, ...command: string[]): Promise<void> => {
    await runProgram(`create ${file}`, ["openssl", ...command, "-out", checkout.path(`${file}.new`)]);
    flushFile(checkout.path(`${file}.new`));
    renameDurably(checkout.path(`${file}.new`), checkout.path(file));
    setOwner(checkout.path(file), checkout.owner);
  };
  if (!checkout.has(pair.key)) await create(pair.key, "genpkey", "-algorithm", "EC", "-pkeyopt", "group:P-256");
  await create(pair.certificate, "req", "-x509", "-days", VALID_DAYS, "-key", checkout.path(pair.key), ...options);
}

const extensions = (...values: string[]): string[] => values.flatMap((value) => ["-addext", value]);

export async function ensureClusterKeys(checkout: Checkout, { machines }: Cluster): Promise<void> {
  checkout.makeFolder(CLUSTER_KEYS);
  if (!checkout.has(AUTHORITY.certificate))
    await certify(checkout, AUTHORITY, ["-subj", "/CN=Cotal cluster", ...extensions("keyUsage=critical,keyCertSign")]);
  for (const [index, broker] of BROKERS.entries()) await ensureBrokerKeys(checkout, broker, machines?.[index]?.address);
  if (machines === undefined) return;
  if (!checkout.has(RECOVERY_KEY)) checkout.write(RECOVERY_KEY, `${randomBytes(32).toString("hex")}\n`, "secret");
  setOwner(checkout.path(RECOVERY_KEY), CONTAINER_USER);
}

async function ensureBrokerKeys(checkout: Checkout, broker: string, address: string | undefined): Promise<void> {
  const folder = clusterKeysOf(broker);
  const pair = { key: `${folder}/key.pem`, certificate: `${folder}/cert.pem` };
  checkout.write(`${folder}/ca.pem`, checkout.read(AUTHORITY.certificate) ?? "", "public");
  const existing = checkout.read(pair.certificate);
  if (existing === undefined || (address !== undefined && !new X509Certificate(existing).checkIP(address))) {
    const signer = ["-CA", checkout.path(AUTHORITY.certificate), "-CAkey", checkout.path(AUTHORITY.key)];
    const names = `subjectAltName=DNS:${broker}${address === undefined ? "" : `,IP:${address}`}`;
    const uses = extensions("basicConstraints=critical,CA:FALSE", "extendedKeyUsage=serverAuth,clientAuth", names);
    await certify(checkout, pair, ["-subj", `/CN=${broker}`, ...signer, ...uses]);
  }
  setOwner(checkout.path(pair.key), CONTAINER_USER);
}
