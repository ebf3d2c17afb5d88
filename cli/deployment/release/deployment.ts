/** What the planners know about a deployment, and which releases they find in it. */
import type { Project } from "../docker-facts.ts";
import { type Labels, type Release, type ReleaseImage, type Upgrade, canRunTogether, releaseOf } from "./release.ts";

export type Deployment = {
  readonly project: Project;
  /** On the first machine. `imageName` is the name from which a container was created. */
  readonly containers: readonly { service: string; imageName: string; imageId: string; isRunning: boolean }[];
  /** The id of each image that the Compose files name or that a release has tagged, by name. */
  readonly imageIds: ReadonlyMap<string, string>;
  /** The labels of every image on this machine, by id. */
  readonly labels: ReadonlyMap<string, Labels>;
  readonly machines: readonly string[];
  /** The release in the description. */
  readonly described: Release | undefined;
  readonly upgrade: Upgrade | undefined;
};

/** One image name in the Compose files. */
export type ImageUse = {
  readonly role: string;
  readonly name: string;
  /** The first is the one whose container shows which image is in use. */
  readonly services: readonly string[];
  /** The service that builds it, unless it is pulled. */
  readonly builder: string | undefined;
  readonly pullPolicy: string;
};

/** The first daemon that a rollout replaces. */
const CORE_SERVICE = "provisioner";

export const releaseRepository = ({ name }: Project): string => `${name}-release`;

/** Where a build puts an image until the release's name is known. No container uses it. */
export const buildTag = (project: Project, role: string): string => `${releaseRepository(project)}:build-${role}`;

export function imageUses({ name: project, services }: Project): ImageUse[] {
  const ordered = [...new Set([CORE_SERVICE, "manager", ...Object.keys(services).toSorted()])];
  const existing = ordered.filter((service) => service in services);
  const byImage = new Map<string, string[]>();
  for (const service of existing) {
    const name = services[service]?.image ?? `${project}-${service}`;
    byImage.set(name, [...(byImage.get(name) ?? []), service]);
  }
  return [...byImage].map(([name, users]) => {
    const [first = ""] = users;
    const pullPolicy = services[first]?.pull_policy ?? "missing";
    const isPulled = pullPolicy === "always" || !canBeTagged(name);
    const builder = isPulled ? undefined : users.find((service) => services[service]?.["build"] !== undefined);
    const ownRole = users.includes("trust") ? "core" : (builder ?? first);
    return { role: users.includes("manager") ? "manager" : ownRole, name, services: users, builder, pullPolicy };
  });
}

export const canBeTagged = (name: string): boolean => !name.includes("@") && !name.startsWith("sha256:");

export const isCore = ({ services }: ImageUse): boolean => services.includes(CORE_SERVICE);

type Locate = (use: ImageUse) => { readonly name: string; readonly id: string | undefined };

/** Leaves out the images that are not on this machine. Without the daemons' image, there is no release. */
function findRelease({ project, labels }: Deployment, locate: Locate): Release | undefined {
  const images: ReleaseImage[] = [];
  let core: string | undefined;
  for (const use of imageUses(project)) {
    const { name, id } = locate(use);
    if (id === undefined || !labels.has(id)) continue;
    images.push({ role: use.role, name, id, isBuilt: use.builder !== undefined });
    if (isCore(use)) core = id;
  }
  return core === undefined ? undefined : releaseOf(core, labels.get(core) ?? {}, images);
}

/** The release that has just been built or pulled. */
export function builtRelease(deployment: Deployment): Release {
  const { project, imageIds } = deployment;
  const release = findRelease(deployment, ({ role, name, builder }) => ({
    name,
    id: imageIds.get(builder === undefined ? name : buildTag(project, role)),
  }));
  if (release === undefined) throw new Error("the daemons' image was neither built nor pulled");
  return release;
}

/**
 * The containers decide, because an operator can upgrade with Compose alone. After `docker compose down`, the
 * description does, because a build by hand may have moved the names.
 */
export function currentRelease(deployment: Deployment): Release | undefined {
  const { containers, imageIds, labels, described } = deployment;
  const named = findRelease(deployment, ({ name }) => ({ name, id: imageIds.get(name) }));
  // If the named images have another format, they may have converted the data already.
  const trustsDescription = !hasDaemons(deployment) && (named === undefined || named.format === described?.format);
  const stored = trustsDescription ? (described?.images ?? []) : [];
  return findRelease(deployment, ({ role, name, services: [main] }) => {
    const container = containers.find(({ service }) => service === main);
    if (container !== undefined) return { name: container.imageName, id: container.imageId };
    return stored.find((image) => image.role === role && labels.has(image.id)) ?? { name, id: imageIds.get(name) };
  });
}

/** Whether containers can be replaced one at a time. False also if an image is gone, because its version is then unknown. */
export const isRolling = ({ labels }: Deployment, older: Release, newer: Release): boolean =>
  canRunTogether(labels.get(older.core) ?? {}, labels.get(newer.core) ?? {});

const hasDaemons = ({ containers }: Deployment): boolean => containers.some(({ service }) => service === CORE_SERVICE);

export const isBrokerRunning = ({ containers }: Deployment): boolean =>
  containers.some(({ service, isRunning }) => service === "broker" && isRunning);

/** Once daemons have been started again, the data may be newer than any backup. */
export const isRestoreUnfinished = (deployment: Deployment): boolean =>
  deployment.upgrade?.stage === "restoring" && !hasDaemons(deployment);

/** The services that run another image than the release has for them. The Compose files choose the broker's and the like. */
export function strayServices({ project, containers }: Deployment, release: Release): string[] {
  const stray = imageUses(project).flatMap((use) => {
    const image = release.images.find(({ role }) => role === use.role);
    const isOwn = isCore(use) || use.role === "manager" || use.builder !== undefined;
    if (image === undefined || !isOwn) return [];
    return containers.filter(({ service, imageId }) => use.services.includes(service) && imageId !== image.id);
  });
  return [...new Set(stray.map(({ service }) => service))];
}
