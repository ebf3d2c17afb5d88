/** What the second and third machine get of the first one's keys, and who may fetch it. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, mkdirSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { createAccount } from "@nats-io/nkeys";
import { expect, onTestFinished, test } from "vitest";
import type { Checkout } from "../../../cli/deployment/checkout.ts";
import { clusterKeysOf, ensureClusterKeys } from "../../../cli/deployment/generate/cluster-keys.ts";
import { formatCopy, installCopy, readKeys, recoverKeys } from "../../../services/trust/key-copy/copy.ts";
import { createCopyServer, fetchCopy } from "../../../services/trust/key-copy/transfer.ts";
import { DAEMON_NAMES } from "../../../shared/identity/keys/daemons.ts";
import { checkoutWith } from "../support.ts";

const RECOVERY_KEY = randomBytes(32);
const PRIVATE = ["state/trust/operator.nk", "keys/manager/main/requester.creds", "desk/spaces/main/operator.creds"];

function machine(files: Record<string, string> = {}): Checkout {
  const volumes = checkoutWith(files);
  for (const name of DAEMON_NAMES) mkdirSync(volumes.path(`keys/${name}`), { recursive: true });
  return volumes;
}

const firstMachine = (): Checkout =>
  machine({
    "state/trust/system.nk": `${Buffer.from(createAccount().getSeed()).toString()}\n`,
    "keys/delivery/main/evictor.creds": "first\n",
    "keys/delivery/lab/evictor.creds": "lab\n",
    ...Object.fromEntries(PRIVATE.map((file) => [file, "private\n"])),
  });
const copyOf = ({ root }: Checkout): string => formatCopy(readKeys(root), RECOVERY_KEY);

test("another machine follows renewals and removals, and cannot read the private keys", () => {
  const [first, second] = [firstMachine(), machine()];
  installCopy(second.root, copyOf(first));
  expect(second.read("keys/delivery/lab/evictor.creds")).toBe("lab\n");

  first.write("keys/delivery/main/evictor.creds", "renewed\n", "secret");
  rmSync(first.path("keys/delivery/lab"), { recursive: true });
  installCopy(second.root, copyOf(first));

  expect(second.read("keys/delivery/main/evictor.creds")).toBe("renewed\n");
  expect(["keys/delivery/lab", ...PRIVATE].filter((path) => second.has(path))).toEqual([]);
  expect(second.read("copy/keys.json")).not.toContain("private");
});

test("a first machine that starts on empty volumes does not replace the others' keys", () => {
  const [copy, second] = [copyOf(firstMachine()), machine()];
  installCopy(second.root, copy);
  expect(() => installCopy(second.root, copyOf(firstMachine()))).toThrow("keys of another deployment");
  expect(() => installCopy(second.root, copy.replaceAll("delivery/lab", "delivery/../.."))).toThrow("is invalid");
  expect(second.read("copy/keys.json")).toBe(copy);
});

test("only the recovery key and an unchanged copy fill a new first machine", () => {
  const [first, successor] = [firstMachine(), machine()];
  symlinkSync("/keys/delivery/main", first.path("state/link"));
  const copy = copyOf(first);
  expect(() => recoverKeys(successor.root, copy, randomBytes(32))).toThrow("does not open");
  expect(() => recoverKeys(successor.root, copy.replace("first\\n", "other\\n"), RECOVERY_KEY)).toThrow(
    "does not open",
  );
  expect(() => recoverKeys(firstMachine().root, copy, RECOVERY_KEY)).toThrow("another deployment");

  recoverKeys(successor.root, copy, RECOVERY_KEY);
  recoverKeys(successor.root, copy, RECOVERY_KEY);

  expect(readKeys(successor.root)).toEqual(readKeys(first.root));
  expect(readlinkSync(successor.path("state/link"))).toBe("/keys/delivery/main");
});

// The keys are given to the containers' user.
test.runIf(process.getuid?.() === 0)("only a machine with the cluster's certificate gets the copy", async () => {
  const [own, other] = [checkoutWith({ copy: "the keys" }), checkoutWith()];
  const machines = [1, 2, 3].map((n) => ({ address: `127.0.0.${n}` }));
  for (const checkout of [own, other]) await ensureClusterKeys(checkout, { number: 1, machines });
  const folder = clusterKeysOf("broker-2");
  copyFileSync(own.path(`${folder}/ca.pem`), other.path(`${folder}/ca.pem`));
  const server = createCopyServer(own.path(clusterKeysOf("broker")), own.path("copy")).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const fetchAs = (checkout: Checkout) =>
    fetchCopy(checkout.path(folder), `https://127.0.0.1:${server.address().port}`, new AbortController().signal);

  expect(await fetchAs(own)).toBe("the keys");
  await expect(fetchAs(other)).rejects.toThrow("cannot copy the keys");
});
