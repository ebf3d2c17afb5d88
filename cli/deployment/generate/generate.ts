/** The steps that turn the description and the operator's Compose files into the generated files. */
import { existsSync, rmSync } from "node:fs";
import { listIfThere } from "../../../shared/core/files.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import type { Output } from "../../core/output/output.ts";
import { VOLUMES } from "../backup/manifest.ts";
import { type Checkout, setOwner } from "../checkout.ts";
import {
  BROKERS,
  DESCRIPTION,
  type Description,
  GENERATED,
  MAX_INSTANCES,
  afterGrowth,
  readDescription,
  saveDescription,
} from "../description.ts";
import {
  EXCHANGE_FOLDER,
  type Project,
  formatRows,
  isManager,
  parseContainers,
  readFact,
  readProject,
  replicasOf,
  serviceOf,
  writeFact,
} from "../docker-facts.ts";
import { EnvFile } from "../env-file.ts";
import { runProgram } from "../programs.ts";
import { coverNames } from "../setup/certificates.ts";
import { Bases } from "./bases.ts";
import { addsClientTls, brokersOf, dataVolume, layOutBrokers, outsideUrls } from "./brokers.ts";
import { ensureClusterKeys } from "./cluster-keys.ts";
import { layOutInstances, plannedInstances } from "./instances.ts";
import { Layout } from "./layout.ts";
import { layOutMachines } from "./machines.ts";
import { machineFiles } from "./other-machines.ts";
import { HEADER, overlayText } from "./overlay.ts";
import { UsageError } from "../../core/exit.ts";

/** Compose reads the first of these by itself, but only while COMPOSE_FILE is unset. */
const OVERRIDES = ["compose", "docker-compose"].flatMap((name) => [`${name}.override.yml`, `${name}.override.yaml`]);

/** The operator's Compose files. As in Compose, the shell's COMPOSE_FILE comes before that of `.env`. */
export function baseFiles(checkout: Checkout): string[] {
  const listed = process.env["HOST_COMPOSE_FILE"] || new EnvFile(checkout, ".env").get("COMPOSE_FILE");
  const files = listed?.split(":") ?? [
    "docker-compose.yml",
    ...OVERRIDES.filter((file) => checkout.has(file)).slice(0, 1),
  ];
  return files.filter((file) => checkout.fromHostPath(file) !== GENERATED.overlay);
}

export function layOut(description: Description, base: Project): Layout {
  const layout = new Layout(description, base);
  layOutInstances(layout);
  layOutMachines(layout);
  layOutBrokers(layout);
  return layout;
}

/** The stored description, with the spaces and services that exist now, and the scale of `docker compose up --scale`. */
export function currentDescription(checkout: Checkout, base: Project, out: Output): Description {
  const description = readDescription(checkout);
  const paths = trustPaths(VOLUMES.state);
  const existing = listIfThere(paths.spaces).filter((name) => existsSync(paths.spaceTrust(name)));
  const stored = new Map(Object.entries(description.spaces));
  // A restore generates its files before there is any space.
  if (existing.length > 0)
    description.spaces = Object.fromEntries(existing.map((name) => [name, stored.get(name) ?? {}]));
  for (const counts of [description.shared, ...Object.values(description.spaces)]) {
    for (const name of Object.keys(counts).filter((service) => !Object.hasOwn(base.services, service))) {
      out.lines(`Removed the scale of ${name} from ${DESCRIPTION}, because there is no such service.`);
      delete counts[name];
    }
  }
  const containers = parseContainers(readFact(checkout, "containers.json")).map(serviceOf);
  for (const [name, service] of Object.entries(base.services)) {
    const count = containers.filter((each) => each === name).length;
    if (count <= Math.max(1, replicasOf(service)) || name in description.shared || isManager(name)) continue;
    description.shared[name] = Math.min(count, MAX_INSTANCES);
    out.lines(
      `Keeping ${description.shared[name]} instances of ${name}. To change that: deploy/scale --shared ${name}=N`,
    );
  }
  return description;
}

/** Writes everything but the overlay and the list of machines, which decide what is in use. Returns those two. */
async function writeFiles(
  checkout: Checkout,
  layout: Layout,
  out: Output,
): Promise<{ overlay: string; machines: string }> {
  const { cluster } = layout.description;
  const addresses = cluster?.machines?.map(({ address }) => address) ?? [];
  if (cluster !== undefined) await ensureClusterKeys(checkout, cluster);
  if (addsClientTls(layout)) await coverNames(checkout, [...addresses, ...brokersOf(layout)], out);
  for (const [file, text] of layout.files) checkout.write(file, text, "public");
  const bases = new Bases(
    baseFiles(checkout).map((path, index) => ({ path, text: readFact(checkout, `file-${index}`) })),
  );
  const overlay = overlayText(layout, bases);
  const basesText = bases.text();
  if (basesText !== undefined) checkout.write(GENERATED.bases, HEADER + basesText, "secret");
  const rows: string[][] = [];
  for (const [index, name] of [...layout.machines.entries()].slice(1)) {
    const { compose, mounted } = machineFiles(checkout, layout, name);
    const file = `${layout.folder}/${name}.yml`;
    checkout.write(file, compose, "secret");
    await archiveFor(checkout, name, mounted);
    rows.push([name, cluster?.machines?.[index]?.engine ?? `ssh://${layout.addressOf(name)}`, file]);
  }
  return { overlay, machines: formatRows(rows) };
}

async function archiveFor(checkout: Checkout, machine: string, paths: readonly string[]): Promise<void> {
  const archive = checkout.path(`${EXCHANGE_FOLDER}/${machine}.tar`);
  const command = ["tar", "-chf", archive, "--numeric-owner", "-C", checkout.root, "--null", "--files-from=-"];
  await runProgram(`archive the files of ${machine}`, command, { input: paths.join("\0") });
  setOwner(archive, checkout.owner);
}

/** The images that Compose may pull, which the scripts fetch before they stop any container. */
function listPulls(checkout: Checkout, { services }: Project): void {
  const pulls = Object.values(services).flatMap(({ image, pull_policy: policy = "missing" }) =>
    image === undefined || ["never", "build"].includes(policy) ? [] : [[image, policy] as const],
  );
  writeFact(checkout, "pulls", formatRows([...new Map(pulls)]));
}

/** The generated overlay fits only the files from which it was generated, and `.env` is about to list those. */
function checkFileList(checkout: Checkout, out: Output): void {
  const files = baseFiles(checkout);
  const stored = new EnvFile(checkout, ".env").list("COMPOSE_FILE", ":");
  const dropped = stored.filter((file) => file !== GENERATED.overlay && !files.includes(file));
  if (dropped.length > 0)
    throw new UsageError(`your shell's COMPOSE_FILE lacks ${dropped.join(", ")}, which .env lists`, {
      next: "unset it",
    });
  const used = files.map((file) => checkout.fromHostPath(file));
  for (const file of OVERRIDES.filter((name) => checkout.has(name) && !used.includes(name)))
    out.lines(`${file} has no effect, because COMPOSE_FILE in .env does not list it.`);
}

/** A deployment that needs no overlay gets none, and its `.env` stays as it is. */
export async function applyDescription(checkout: Checkout, layout: Layout, out: Output): Promise<void> {
  const { description } = layout;
  listPulls(checkout, layout.base);
  writeFact(checkout, "instances.json", JSON.stringify(plannedInstances(layout)));
  if (layout.services.length > 0 || description.growth !== undefined || checkout.has(GENERATED.overlay)) {
    checkFileList(checkout, out);
    const { overlay, machines } = await writeFiles(checkout, layout, out);
    checkout.write(GENERATED.overlay, overlay, "public");
    if (machines === "") rmSync(checkout.path(GENERATED.machines), { force: true });
    else checkout.write(GENERATED.machines, machines, "public");
    const env = new EnvFile(checkout, ".env");
    env.set("COMPOSE_FILE", [...baseFiles(checkout), GENERATED.overlay].join(":"));
    env.save();
  }
  saveDescription(checkout, { ...description, ports: layout.ports });
}

export function generate(checkout: Checkout, out: Output): Promise<void> {
  const base = readProject(checkout, "base.json");
  return applyDescription(checkout, layOut(currentDescription(checkout, base, out), base), out);
}

const grownLayout = (checkout: Checkout): Layout =>
  layOut(afterGrowth(readDescription(checkout)), readProject(checkout, "base.json"));

/** Generates the files of the cluster that `deploy/grow` is about to fill. A plain `docker compose up` does not see them. */
export async function stageGrowth(checkout: Checkout, out: Output): Promise<void> {
  const current = readDescription(checkout).cluster?.number ?? 0;
  const layout = grownLayout(checkout);
  // The old volumes may still be started, until the growth has taken effect.
  layout.place("trust").environment["COTAL_CLUSTER_NUMBER"] = String(current);
  const { overlay, machines } = await writeFiles(checkout, layout, out);
  writeFact(checkout, "staged.yml", overlay);
  writeFact(checkout, "staged-machines", machines);
  writeFact(checkout, "staged-volumes", formatRows(BROKERS.map((broker) => [dataVolume(current + 1, broker)])));
}

export async function finishGrowth(checkout: Checkout, out: Output): Promise<void> {
  const layout = grownLayout(checkout);
  await applyDescription(checkout, layout, out);
  out.lines(`The deployment now uses three brokers. Give your programs all three: ${outsideUrls(layout).join(",")}`);
}
