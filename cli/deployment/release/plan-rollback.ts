/**
 * Plans `deploy/rollback`.
 *
 * Invariants
 * 1. Only a release of the same data format runs on the current data. Any other needs `--restore`, which is never implied.
 * 2. Every check, and the account of what would be lost, comes before `confirm`, and every change to the data after it.
 * 3. Data is deleted only after it has been backed up, unless the operator declines that.
 */
import { isAbsolute } from "node:path";
import type { Project } from "../docker-facts.ts";
import { type Action, type Plan, moveNames, refusal } from "./actions.ts";
import {
  type Deployment,
  currentRelease,
  imageUses,
  isBrokerRunning,
  isRestoreUnfinished,
  isRolling,
} from "./deployment.ts";
import type { Release, Upgrade } from "./release.ts";

export type RollbackRequest = {
  readonly restores: boolean;
  readonly backsUp: boolean;
  /** Goes back even after a failed upgrade. */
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
  const release = upgrade.from;
  // The operator may have upgraded further with Compose alone.
  const newer = (upgrade.stage === "done" ? currentRelease(deployment) : undefined) ?? upgrade.to;
  if (!isRolling(deployment, release, newer)) throw tooOld(upgrade);
  const hasOtherFormat = release.format !== newer.format;
  const restores = request.restores || upgrade.stage === "restoring";
  if (hasOtherFormat && !restores) throw needsRestore(release, newer);
  const { files } = request;
  const switchRelease: Action[] = [["restore-image-names"], ...moveNames(release)];
  const actions: Action[] = [["print", `The containers go back from ${newer.name} to ${release.name}.`]];
  actions.push(...noteAddedImages(deployment, release));
  if (files !== undefined) {
    if (!isAbsolute(files)) actions.push(["check-commit", files]);
    actions.push(["print", `This checkout goes back to ${files}.`]);
    switchRelease.push([isAbsolute(files) ? "copy-files" : "check-out", files]);
  } else if (hasOtherFormat) {
    actions.push([
      "print",
      "This checkout stays. Return it to that release before you scale or change the deployment.",
    ]);
  }
  if (restores) {
    actions.push(...planDeletion(deployment, upgrade, request), ...switchRelease, ["generate"], ["restore-backup"]);
  } else {
    actions.push(["print", "Nothing is lost, because both releases have the same data format."]);
    actions.push(["confirm"], ["record"], ["mark-unfinished"], ...switchRelease, ["generate"], ["return-containers"]);
  }
  const stage = restores ? "restoring" : "replacing";
  return { release, upgrade: { ...upgrade, to: newer, stage }, hasOtherFormat, actions };
}

const needsRestore = (older: Release, newer: Release): Error =>
  refusal(
    `nothing was changed, because ${older.name} has data format ${older.format} and cannot read format ${newer.format}`,
    "add --restore to restore the upgrade's backup, which loses everything since the upgrade",
  );

const tooOld = ({ from, backup = "a backup that it took" }: Upgrade): Error =>
  refusal(
    `nothing was changed, because ${from.name} is too old to run with these Compose files`,
    `restore ${backup} with a checkout of that release; ${MANUAL}`,
  );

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

function noteAddedImages({ project }: Deployment, { images }: Release): Action[] {
  return imageUses(project)
    .filter(({ role, builder }) => builder !== undefined && !images.some((image) => image.role === role))
    .map(({ role }) => ["print", `${role} was added after the upgrade, so it keeps its newer image.`]);
}

const startBrokers = (deployment: Deployment): Action[] => (isBrokerRunning(deployment) ? [] : [["start-brokers"]]);

function planDeletion(deployment: Deployment, upgrade: Upgrade, request: RollbackRequest): Action[] {
  const { backup, machines } = upgrade;
  if (backup === undefined) throw refusal("going back needs a restore, but the upgrade took no backup", MANUAL);
  if (deployment.machines.length > 0 && machines.some((address, index) => address !== deployment.machines[index]))
    throw refusal("the upgrade's backup names a machine that has been replaced", MANUAL);
  const check: Action = ["describe-backup", backup];
  const deletion: Action[] = [["record"], ["delete-data"]];
  // The data is gone already, and the first attempt has backed it up.
  if (isRestoreUnfinished(deployment)) return [check, ["confirm"], ...deletion];
  // Deleting such a volume would leave its files.
  const special = dataVolumes(deployment.project).find((volume) => !request.plainVolumes.includes(volume));
  if (special !== undefined)
    throw refusal(`the volume ${special} has its own name or disk, so it cannot be emptied`, MANUAL);
  if (!request.backsUp) return [check, ["count-losses"], ["confirm"], ...deletion];
  return [
    check,
    ...startBrokers(deployment),
    ["count-losses"],
    ["print", "The current data is backed up first, except that of removed managers."],
    ["confirm"],
    ["back-up-current"],
    ...deletion,
  ];
}
