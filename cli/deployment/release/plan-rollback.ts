/**
 * Plans `deploy/rollback`.
 *
 * Invariants
 * 1. The data is kept unless the previous release has another format, or the operator asks for a restore.
 * 2. Every check, and the account of what would be lost, comes before `confirm`, and every change to the data after it.
 * 3. Data is deleted only after it has been backed up, unless the operator declines that.
 */
import { isAbsolute } from "node:path";
import { UsageError } from "../../core/exit.ts";
import type { Project } from "../docker-facts.ts";
import { type Action, type Plan, moveNames, refusal } from "./actions.ts";
import { type Deployment, currentRelease, imageUses, isBrokerRunning, isRestoreUnfinished } from "./deployment.ts";
import { type Release, type Upgrade, featuresMissingFrom } from "./release.ts";
import { commitOfEarlierRelease, hasDescription, withCurrentManagerName } from "./compat.ts";

export type RollbackRequest = {
  readonly restores: boolean;
  readonly backsUp: boolean;
  readonly isForced: boolean;
  /** A commit, or the absolute path of a copy of the previous release's files. */
  readonly files: string | undefined;
  /** Whether the latest `deploy/upgrade` stopped before it recorded anything. */
  readonly isAfterFailedUpgrade: boolean;
  /** The names of the volumes that have no disk of their own. */
  readonly plainVolumes: readonly string[];
};

const MANUAL = "see docs/operate/upgrade.md#go-back";

/** What a backup has, and the keys, which a restore generates again. Prometheus's history and other volumes stay. */
const DATA_VOLUME = /^(?:state|desk|key-copy|(?:keys|broker|cluster)-.*|(?:managed|workspace)(?:-.*)?)$/;

export const dataVolumes = ({ name, volumes }: Project): string[] =>
  Object.keys(volumes).flatMap((volume) => (DATA_VOLUME.test(volume) ? `${name}_${volume}` : []));

export function planRollback(deployment: Deployment, request: RollbackRequest): Plan {
  const upgrade = requireUpgrade(deployment, request);
  const release = withCurrentManagerName(deployment.project, upgrade.from);
  // The operator may have upgraded further with Compose alone.
  const newer = (upgrade.stage === "done" ? currentRelease(deployment) : undefined) ?? upgrade.to;
  const hasOtherFormat = release.format !== newer.format;
  const restores = request.restores || hasOtherFormat || upgrade.stage === "restoring";
  // The Compose files of one format cannot run the images of another.
  const files = request.files ?? (hasOtherFormat ? commitOf(release) : undefined);
  const switchRelease: Action[] = [["restore-image-names"], ...moveNames(release)];
  const actions: Action[] = [["print", `The containers go back from ${newer.name} to ${release.name}.`]];
  actions.push(...noteAddedImages(deployment, release));
  if (files !== undefined) {
    if (!isAbsolute(files)) actions.push(["check-commit", files]);
    actions.push(["print", `This checkout goes back to ${files}.`]);
    switchRelease.push([isAbsolute(files) ? "copy-files" : "check-out", files]);
  }
  if (restores) {
    actions.push(...planDeletion(deployment, upgrade, request), ...switchRelease, ...planRestore(upgrade));
  } else {
    actions.push(...planDataCheck(deployment, release, newer, request), ["confirm"], ["record"], ["mark-unfinished"]);
    actions.push(...switchRelease, ["generate"], ["return-containers"]);
  }
  return { release, upgrade: { ...upgrade, to: newer, stage: restores ? "restoring" : "replacing" }, actions };
}

function requireUpgrade({ upgrade, labels }: Deployment, request: RollbackRequest): Upgrade {
  if (upgrade === undefined) throw refusal("there is no upgrade to go back from", MANUAL);
  // Otherwise `deploy/upgrade || deploy/rollback --yes` would undo an upgrade that had succeeded.
  if (request.isAfterFailedUpgrade && upgrade.stage === "done" && !request.isForced)
    throw refusal("the last deploy/upgrade replaced no container", "to undo the upgrade before it, add --force");
  const deleted = upgrade.from.images.find(({ id }) => !labels.has(id));
  if (deleted !== undefined)
    throw refusal(`the ${deleted.role} image of ${upgrade.from.name} has been deleted`, `load or pull ${deleted.id}`);
  return upgrade;
}

function commitOf(release: Release): string {
  const { name } = release;
  const commit = commitOfEarlierRelease(release) ?? release.commit;
  if (commit !== undefined && !commit.endsWith("-dirty")) return commit;
  throw new UsageError(`${name} needs its own Compose files, but its images name no commit`, {
    next: "name its commit, or a copy of its files, with --to",
  });
}

function noteAddedImages({ project }: Deployment, { images }: Release): Action[] {
  return imageUses(project)
    .filter(({ role, builder }) => builder !== undefined && !images.some((image) => image.role === role))
    .map(({ role }) => ["print", `${role} was added after the upgrade, so it keeps its newer image.`]);
}

const startBrokers = (deployment: Deployment): Action[] => (isBrokerRunning(deployment) ? [] : [["start-brokers"]]);

function planDataCheck(deployment: Deployment, older: Release, newer: Release, request: RollbackRequest): Action[] {
  const unknown = featuresMissingFrom(older, newer);
  const isSafe: Action = ["print", "Nothing is lost, because that release can use the current data."];
  if (unknown.length === 0) return [isSafe];
  if (request.isForced) return [["print", "The data is kept, without a check that this release can use all of it."]];
  return [
    ...startBrokers(deployment),
    ["check-data", newer.core, ...unknown],
    isSafe,
    ["print", "Data that it does not know, such as the files of messages, stays stored, but is not in its backups."],
    ["print", `Newer features and alerts stop working; ${MANUAL}.`],
  ];
}

function planDeletion(deployment: Deployment, upgrade: Upgrade, request: RollbackRequest): Action[] {
  const { backup, machines, from } = upgrade;
  if (backup === undefined) throw refusal("going back needs a restore, but the upgrade took no backup", MANUAL);
  if (deployment.machines.length > 0 && machines.some((address, index) => address !== deployment.machines[index]))
    throw refusal("the upgrade's backup names a machine that has been replaced", MANUAL);
  const checks: Action[] = [
    ["require-steps", from.core],
    ["describe-backup", backup],
  ];
  const deletion: Action[] = [["record"], ["delete-data"]];
  // The data is gone already, and the first attempt has backed it up.
  if (isRestoreUnfinished(deployment)) return [...checks, ["confirm"], ...deletion];
  // Deleting such a volume would leave its files.
  const special = dataVolumes(deployment.project).find((volume) => !request.plainVolumes.includes(volume));
  if (special !== undefined)
    throw refusal(`the volume ${special} has its own name or disk, so it cannot be emptied`, MANUAL);
  if (!request.backsUp) return [...checks, ["count-losses"], ["confirm"], ...deletion];
  return [
    ...checks,
    ...startBrokers(deployment),
    ["count-losses"],
    ["print", "The current data is backed up first, except that of removed managers."],
    ["confirm"],
    ["back-up-current"],
    ...deletion,
  ];
}

function planRestore({ from, scale }: Upgrade): Action[] {
  if (hasDescription(from)) return [["generate"], ["restore-backup"]];
  return [["restore-backup", ...Object.entries(scale).map(([service, count]) => `--scale=${service}=${count}`)]];
}
