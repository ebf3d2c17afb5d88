/**
 * Plans `deploy/upgrade`, once the new images are on this machine.
 *
 * Invariants
 * 1. The names in the Compose files move only after the backup is complete and the way back is recorded.
 * 2. The release that wrote the data takes the backup, so that it can restore it.
 * 3. Repeating an upgrade, finished or not, keeps the way back that was first recorded.
 * 4. Daemons of a release that is too old for a rolling upgrade all stop before a new one starts, and so before any migration.
 */
import { type Action, type Plan, keepImages, moveNames, refusal } from "./actions.ts";
import {
  type Deployment,
  builtRelease,
  currentRelease,
  isBrokerRunning,
  isRestoreUnfinished,
  isRolling,
  releaseRepository,
} from "./deployment.ts";
import { plannerTag } from "./plan-images.ts";
import { type Release, type Upgrade, hasSameImages } from "./release.ts";

/** `backup` is the directory for the backup, if one is wanted. */
export function planUpgrade(deployment: Deployment, backup: string | undefined): Plan {
  if (isRestoreUnfinished(deployment)) throw refusal("deploy/rollback has not finished", "run it again");
  const [current, release] = [currentRelease(deployment), builtRelease(deployment)];
  if (current !== undefined) assertNotOlder(release, current);
  const repository = releaseRepository(deployment.project);
  const upgrade = wayBack(deployment, current, release, backup);
  const actions: Action[] = [["print", `Upgrading to ${release.name}.`], ...keepImages(repository, release)];
  if (upgrade === undefined) actions.push(["print", "There is no earlier release that deploy/rollback could start."]);
  else actions.push(...keepImages(repository, existingImages(deployment, upgrade.from)));
  // After an interruption, some containers may still run the release from which the first attempt started.
  const running = upgrade?.stage === "replacing" ? upgrade.from : current;
  const stopsFirst = running !== undefined && !isRolling(deployment, running, release);
  if (stopsFirst) actions.push(...announceDowntime(running));
  if (backup !== undefined) actions.push(...planBackup(deployment, current, backup));
  actions.push(
    ["tag", release.core, plannerTag(repository)],
    ["record"],
    ["mark-unfinished"],
    ...moveNames(release),
    ["generate"],
    [stopsFirst ? "stop-and-replace-containers" : "replace-containers"],
  );
  return { release, upgrade, actions };
}

const announceDowntime = ({ name }: Release): Action[] => [
  ["print", `${name} is too old for an upgrade without downtime, so all daemons stop before the new ones start.`],
  ["print", "deploy/rollback cannot go back to that release; see docs/operate/upgrade.md#go-back."],
];

const existingImages = ({ labels }: Deployment, release: Release): Release => ({
  ...release,
  images: release.images.filter(({ id }) => labels.has(id)),
});

function assertNotOlder(release: Release, current: Release): void {
  if (release.format >= current.format) return;
  throw refusal(`${release.name} cannot read the data of ${current.name}`, "to go back, use deploy/rollback --restore");
}

function planBackup(deployment: Deployment, current: Release | undefined, directory: string): Action[] {
  if (current === undefined)
    throw refusal(
      "the images that this deployment last ran are not on this machine, so they cannot take a backup",
      "check that version out and run docker compose up -d --wait, or add --no-backup",
    );
  const { upgrade } = deployment;
  // What stopped the earlier attempt may also prevent a further backup.
  if (upgrade?.stage === "replacing" && upgrade.backup !== undefined) return [["try-back-up", current.core, directory]];
  const backUp: Action = ["back-up", current.core, directory];
  return isBrokerRunning(deployment) ? [backUp] : [["start-brokers"], backUp];
}

function wayBack(
  { upgrade, machines }: Deployment,
  from: Release | undefined,
  to: Release,
  backup: string | undefined,
): Upgrade | undefined {
  if (upgrade?.stage === "replacing") return { ...upgrade, to };
  if (from === undefined) return undefined;
  if (hasSameImages(to, from)) return upgrade;
  return { stage: "replacing", from, to, backup, machines: [...machines] };
}
