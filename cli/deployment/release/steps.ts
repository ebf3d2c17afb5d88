/** The steps of `deploy/release.sh`. They read Docker's answers, call a planner, and store what it decides. */
import { rmSync } from "node:fs";
import { z } from "zod";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { UsageError } from "../../core/exit.ts";
import type { Output } from "../../core/output/output.ts";
import type { Checkout } from "../checkout.ts";
import { neededPorts, writeNeededPorts } from "../change/ports.ts";
import { FIRST_BROKER, readDescription, saveDescription } from "../description.ts";
import {
  Label,
  formatRows,
  parseContainers,
  parseRows,
  readFact,
  readProject,
  serviceOf,
  writeFact,
} from "../docker-facts.ts";
import { EnvFile } from "../env-file.ts";
import { removeObsoleteRecords } from "../migrations/upgrade-records.ts";
import { type Action, type Plan, refusal } from "./actions.ts";
import { type Deployment, strayServices } from "./deployment.ts";
import { buildOverlay, planBuild, planCleanUp, planImages, planTags } from "./plan-images.ts";
import { type RollbackRequest, dataVolumes, planRollback } from "./plan-rollback.ts";
import { planUpgrade } from "./plan-upgrade.ts";
import { Release, UPGRADE_FILE, Upgrade } from "./release.ts";

/** `deploy/upgrade` creates it before it has an image in which to run a step. */
const ATTEMPT_FILE = ".cotal/upgrade-attempt";

/** The setting that names the image of each of these roles. */
const IMAGE_SETTINGS = new Map([
  ["manager", "COTAL_IMAGE"],
  ["core", "COTAL_CORE_IMAGE"],
  ["broker", "COTAL_BROKER_IMAGE"],
  ["prometheus", "COTAL_PROMETHEUS_IMAGE"],
  ["alertmanager", "COTAL_ALERTMANAGER_IMAGE"],
]);

const Texts = z.record(z.string(), z.string()).nullish();
const Images = z.array(z.object({ Id: z.string(), Config: z.object({ Labels: Texts }).nullish() }));
const Volumes = z.array(z.object({ Name: z.string(), Options: Texts }));
/** What a plan leaves for the steps that follow it. */
const Staged = z.object({
  release: Release,
  upgrade: Upgrade.optional(),
  hasOtherFormat: z.boolean().optional(),
  isHeld: z.boolean(),
});
type Staged = z.infer<typeof Staged>;

const readList = (checkout: Checkout, name: string): unknown => JSON.parse(readFact(checkout, name) || "[]");
const readStaged = (checkout: Checkout): Staged => Staged.parse(JSON.parse(readFact(checkout, "outcome.json")));
const writeStaged = (checkout: Checkout, staged: Staged): void =>
  writeFact(checkout, "outcome.json", JSON.stringify(staged));

function readUpgrade(checkout: Checkout): Upgrade | undefined {
  const text = checkout.read(UPGRADE_FILE);
  if (text === undefined) return undefined;
  const upgrade = Upgrade.safeParse(parseJson(text)).data;
  if (upgrade === undefined) throw refusal(`${UPGRADE_FILE} is damaged`, "delete it, which gives up the way back");
  return upgrade;
}

function readDeployment(checkout: Checkout): Deployment {
  const { cluster, release } = readDescription(checkout);
  const images = Images.parse(readList(checkout, "images.json"));
  const named = parseRows(readFact(checkout, "image-ids")).map(([name = "", id = ""]) => [name, id] as const);
  // No rollout runs the containers that apply a team file, so they do not show which release is deployed.
  const containers = parseContainers(readFact(checkout, "containers.json")).filter(
    ({ Config }) => !(Label.ApplicationStep in Config.Labels),
  );
  return {
    project: readProject(checkout, "project.json"),
    containers: containers.map((container) => ({
      service: serviceOf(container),
      imageName: container.Config.Image,
      imageId: container.Image,
      isRunning: container.State.Status === "running",
    })),
    imageIds: new Map(named.filter(([, id]) => id !== "")),
    labels: new Map(images.map(({ Id, Config }) => [Id, Config?.Labels ?? {}])),
    machines: cluster?.machines?.map(({ address }) => address) ?? [],
    described: release,
    upgrade: readUpgrade(checkout),
  };
}

function readRequest(checkout: Checkout, [files, ...flags]: readonly string[]): RollbackRequest {
  const volumes = Volumes.parse(readList(checkout, "volumes.json"));
  return {
    restores: flags.includes("--restore"),
    backsUp: !flags.includes("--no-backup"),
    isForced: flags.includes("--force"),
    files: files || undefined,
    isAfterFailedUpgrade: checkout.has(ATTEMPT_FILE),
    plainVolumes: volumes.filter(({ Options }) => (Options?.["device"] ?? "tmpfs") === "tmpfs").map(({ Name }) => Name),
  };
}

function store(checkout: Checkout, { release, upgrade, hasOtherFormat, isHeld }: Staged): void {
  if (upgrade === undefined) rmSync(checkout.path(UPGRADE_FILE), { force: true });
  else checkout.write(UPGRADE_FILE, `${JSON.stringify(upgrade, undefined, 2)}\n`, "public");
  const heldImage = isHeld ? release.core : undefined;
  const described = hasOtherFormat === true ? undefined : release;
  saveDescription(checkout, { ...readDescription(checkout), release: described, heldImage });
  rmSync(checkout.path(ATTEMPT_FILE), { force: true });
  removeObsoleteRecords(checkout);
}

function finish(checkout: Checkout, deployment: Deployment, { keepsWayBack }: { keepsWayBack: boolean }): Action[] {
  const staged = readStaged(checkout);
  const { release, upgrade } = staged;
  const stray = strayServices(deployment, release);
  if (stray.length > 0)
    throw refusal(
      `these services do not run ${release.name}: ${stray.join(", ")}`,
      "check the image names in your shell and your overlays",
    );
  writeStaged(checkout, { ...staged, upgrade: keepsWayBack ? upgrade && { ...upgrade, stage: "done" } : undefined });
  const kept = upgrade === undefined ? [release] : [release, upgrade.from, upgrade.to];
  return [
    ["mark-finished"],
    ["record"],
    ...planCleanUp(deployment, kept),
    ["print", `The deployment runs ${release.name}.`],
  ];
}

/** Undoes an operator's change of the image names in `.env`. */
function restoreImageNames(checkout: Checkout): void {
  const env = new EnvFile(checkout, ".env");
  for (const { role, name } of readStaged(checkout).release.images) {
    const setting = IMAGE_SETTINGS.get(role);
    if (setting !== undefined && env.get(setting) !== undefined) env.set(setting, name);
  }
  env.save();
}

/** The other machines' files are generated later. The rollout checks their ports before it replaces anything. */
function listPorts(checkout: Checkout, { project }: Deployment): void {
  const ports = neededPorts(project.services, parseContainers(readFact(checkout, "containers.json")));
  writeNeededPorts(checkout, new Map([[FIRST_BROKER, ports]]));
}

/** The scripts pass an empty argument for one that is absent. */
function plan(checkout: Checkout, [name, ...args]: readonly string[]): readonly Action[] {
  const deployment = readDeployment(checkout);
  const [first, second] = args.map((arg) => arg || undefined);
  const stage = ({ actions, ...outcome }: Plan, isHeld: boolean): readonly Action[] => {
    writeStaged(checkout, { ...outcome, isHeld });
    return actions;
  };
  writeFact(checkout, "build.yml", JSON.stringify(buildOverlay(deployment)));
  switch (name) {
    case "build":
      return planBuild(deployment);
    case "tags":
      return planTags(deployment, first ?? "cotal");
    case "images":
      listPorts(checkout, deployment);
      return planImages(deployment, first);
    case "upgrade":
      return stage(planUpgrade(deployment, first), second !== undefined);
    case "rollback": {
      const rollback = planRollback(deployment, readRequest(checkout, args));
      return stage(rollback, !rollback.actions.some(([verb]) => verb === "check-out" || verb === "copy-files"));
    }
    case "finish-upgrade":
    case "finish-rollback":
      return finish(checkout, deployment, { keepsWayBack: name === "finish-upgrade" });
    default:
      throw unknownStep(name);
  }
}

const unknownStep = (name = ""): Error =>
  new UsageError(`there is no step ${name}`, { next: "check out the commit from which the release was built" });

export async function runReleaseStep(
  checkout: Checkout,
  [step, ...args]: readonly string[],
  out: Output,
): Promise<void> {
  switch (step) {
    case "plan":
      return writeFact(checkout, "actions", formatRows(plan(checkout, args)));
    case "record":
      return store(checkout, readStaged(checkout));
    case "data-volumes":
      return out.lines(...dataVolumes(readProject(checkout, "project.json")));
    case "restore-image-names":
      return restoreImageNames(checkout);
    default:
      throw unknownStep(step);
  }
}
