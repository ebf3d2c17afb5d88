/**
 * Plans `deploy/upgrade`, once the new images are on this machine.
 *
 * Invariants
 * 1. The names in the Compose files move only after the backup is complete and the way back is recorded.
 * 2. The release that wrote the data takes the backup, so that it can restore it.
 * 3. Repeating an upgrade, finished or not, keeps the way back that was first recorded.
 */
import { type Action, type Plan, keepImages, moveNames, refusal } from "./actions.ts";
import {
  type Deployment,
  builtRelease,
  currentRelease,
  isBrokerRunning,
  isRestoreUnfinished,
  releaseRepository,
} from "./deployment.ts";
import { plannerTag } from "./plan-images.ts";
import { type Release, type Upgrade, featuresMissingFrom, hasSameImages } from "./release.ts";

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
  if (backup !== undefined) actions.push(...planBackup(deployment, current, backup));
  actions.push(
    ["tag", release.core, plannerTag(repository)],
    ["record"],
    ["mark-unfinished"],
    ...moveNames(release),
    ["generate"],
    ["upgrade-containers", (current ?? release).core],
  );
  return { release, upgrade, actions };
}

const existingImages = ({ labels }: Deployment, release: Release): Release => ({
  ...release,
  images: release.images.filter(({ id }) => labels.has(id)),
});

function assertNotOlder(release: Release, current: Release): void {
  if (release.format > current.format) return;
  if (release.format === current.format && featuresMissingFrom(release, current).length === 0) return;
  throw refusal(`${release.name} may not understand the data of ${current.name}`, "to go back, use deploy/rollback");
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
  { upgrade, machines, containers }: Deployment,
  from: Release | undefined,
  to: Release,
  backup: string | undefined,
): Upgrade | undefined {
  if (upgrade?.stage === "replacing") return { ...upgrade, to };
  if (from === undefined) return undefined;
  if (hasSameImages(to, from)) return upgrade;
  const counts = new Map<string, number>();
  for (const { service } of containers) counts.set(service, (counts.get(service) ?? 0) + 1);
  const scale = Object.fromEntries([...counts].filter(([, count]) => count > 1));
  return { stage: "replacing", from, to, backup, machines: [...machines], scale };
}
