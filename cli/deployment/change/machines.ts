/** The steps of `deploy/grow` and `deploy/replace` that change which brokers and machines a deployment has. */
import { rmSync } from "node:fs";
import { TrustCommand, runTrust } from "../../../launcher/processes/trust-program.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { ErrorCode, isUnreachable, notExecuted } from "../../../shared/core/contract/errors.ts";
import { tryReadFile } from "../../../shared/core/files.ts";
import { Membership } from "../../../shared/spaces/contract/membership.ts";
import { UsageError } from "../../core/exit.ts";
import type { Output } from "../../core/output/output.ts";
import { VOLUMES } from "../backup/manifest.ts";
import type { Checkout } from "../checkout.ts";
import { BROKERS, FIRST_BROKER, GENERATED, Machine, readDescription, saveDescription } from "../description.ts";
import { formatRows, writeFact } from "../docker-facts.ts";
import { EnvFile } from "../env-file.ts";
import { becomeContainerUser } from "../programs.ts";
import { FILES } from "../setup/answers.ts";
import { coverNames, writeAuthorities } from "../setup/certificates.ts";

const ELECTION_MS = 30_000;
const UNREACHABLE_ADDRESS = /^(?:127|0)\./;

/** Parses `ADDRESS` or `ADDRESS=ENGINE`. */
function parseMachine(name: string, text: string): Machine {
  const [address = "", ...rest] = text.split("=");
  const given = rest.length === 0 ? undefined : rest.join("=");
  if (name === FIRST_BROKER && given !== undefined)
    throw new UsageError("the first machine is the one on which you run this", { next: "give only its address" });
  const engine = name === FIRST_BROKER ? undefined : (given ?? `ssh://${address}`);
  const machine = Machine.safeParse({ address, engine }).data;
  if (machine !== undefined && !UNREACHABLE_ADDRESS.test(address)) return machine;
  throw new UsageError(`cannot use ${JSON.stringify(text)} as a machine`, {
    next: "give the IPv4 address at which the other machines reach it, such as 10.0.0.2 or 10.0.0.2=ssh://admin@two.example.com",
  });
}

function assertDistinct(machines: readonly Machine[]): void {
  if (new Set(machines.map(({ address }) => address)).size !== BROKERS.length)
    throw new UsageError("the three machines need three different addresses");
}

function parseMachines(args: readonly string[]): Machine[] | undefined {
  if (args.length === 0) return undefined;
  const machines = BROKERS.map((name, index) => parseMachine(name, args[index] ?? ""));
  assertDistinct(machines);
  return machines;
}

/** Lists the machines that the script must check before anything changes. */
function listForCheck(checkout: Checkout, machines: readonly Machine[]): void {
  writeFact(checkout, "new-machines", formatRows(machines.map(({ address, engine = "" }) => [address, engine])));
}

/** Lists the new machines, unless the deployment has already grown as asked. */
export function checkGrowth(checkout: Checkout, args: readonly string[]): void {
  const machines = parseMachines(args);
  const { cluster } = readDescription(checkout);
  const addresses = (list?: readonly Machine[]): string | undefined => list?.map(({ address }) => address).join(" ");
  if (cluster !== undefined && addresses(cluster.machines) === addresses(machines)) return;
  if (cluster?.machines !== undefined) {
    const message = `the deployment already runs on ${addresses(cluster.machines)}`;
    throw notExecuted(ErrorCode.FailedPrecondition, message, "to exchange a machine, use deploy/replace");
  }
  listForCheck(checkout, machines ?? []);
}

/** Runs in the service `cli`, which has the authorities that the containers trust now. */
export async function beginGrowth(checkout: Checkout, args: readonly string[], out: Output): Promise<void> {
  const machines = parseMachines(args);
  const description = readDescription(checkout);
  if (machines !== undefined) {
    await coverNames(checkout, [...machines.map(({ address }) => address), ...BROKERS], out);
    writeAuthorities(checkout, [
      checkout.read(FILES.authorities),
      tryReadFile(process.env["NODE_EXTRA_CA_CERTS"] ?? ""),
    ]);
    const env = new EnvFile(checkout, ".env");
    env.set("NODE_EXTRA_CA_CERTS", `./${FILES.authorities}`);
    env.save();
    out.lines(`Clients will need TLS. Give them ${FILES.authorities}, and name that file in NODE_EXTRA_CA_CERTS.`);
  }
  saveDescription(checkout, { ...description, growth: { number: (description.cluster?.number ?? 0) + 1, machines } });
}

/** Returns the machines after the replacement. Without `text`, the new machine has the address of the old one. */
function replaced(checkout: Checkout, [name = "", text]: readonly string[]): Machine[] {
  const { cluster } = readDescription(checkout);
  if (cluster?.machines === undefined) {
    const next = "to replace a broker on one machine, see docs/operate/replace-broker.md";
    throw notExecuted(ErrorCode.FailedPrecondition, "the deployment does not run on three machines", next);
  }
  const isReplaced = (index: number): boolean => BROKERS[index] === name;
  const machines = cluster.machines.map((old, index) => (isReplaced(index) && text ? parseMachine(name, text) : old));
  assertDistinct(machines);
  return machines;
}

export function checkReplacement(checkout: Checkout, args: readonly string[]): void {
  listForCheck(checkout, replaced(checkout, args));
}

export function replaceMachine(checkout: Checkout, args: readonly string[]): void {
  const description = readDescription(checkout);
  const cluster = { number: description.cluster?.number ?? 1, machines: replaced(checkout, args) };
  saveDescription(checkout, { ...description, cluster });
}

/** Runs in the service `spaces`. Throws unless the other two brokers work, and this one does not answer them. */
export async function assertLost(name: string): Promise<void> {
  becomeContainerUser();
  const server = (process.env["COTAL_SERVERS"] ?? "").split(",")[name === FIRST_BROKER ? 1 : 0] ?? "";
  const read = async (): Promise<Membership> =>
    Membership.parse(await runTrust(TrustCommand.Members, { state: VOLUMES.state, server }));
  const policy = { until: (cluster: Membership) => cluster.hasLeader, retryIf: isUnreachable, timeoutMs: ELECTION_MS };
  const { answering, hasLeader } = await retry(policy, read);
  if (answering.includes(name)) {
    const next =
      "turn that machine off for good first; if it is already the replacement, run deploy/apply and deploy/backup";
    throw notExecuted(ErrorCode.FailedPrecondition, `${name} answers, so it was not replaced`, next);
  }
  if (hasLeader) return;
  const next = "bring the other machine back; if two are lost for good, restore a backup";
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `the cluster has no leader: only ${answering.join(" and ")} answered`,
    next,
  );
}

/** For a restore on one machine. The generated overlay is emptied first, because it names the cluster too. */
export function useOneBroker(checkout: Checkout): void {
  const { cluster: _cluster, growth: _growth, ...description } = readDescription(checkout);
  if (checkout.has(GENERATED.overlay)) checkout.write(GENERATED.overlay, "services: {}\n", "public");
  rmSync(checkout.path(GENERATED.machines), { force: true });
  saveDescription(checkout, description);
  const env = new EnvFile(checkout, ".env");
  env.removeFromList("COMPOSE_FILE", ":", "deploy/cluster.yml");
  env.set("COTAL_REPLICAS", "1");
  env.save();
}
