/** Plans how a release's images are built or pulled, tagged and removed. No name that a container uses is built. */
import { isObsoleteTag } from "../migrations/images.ts";
import { type Action, keepImages, refusal } from "./actions.ts";
import {
  type Deployment,
  buildTag,
  builtRelease,
  currentRelease,
  imageUses,
  isCore,
  releaseRepository,
} from "./deployment.ts";
import { type Release, tagOf } from "./release.ts";

/** A Compose overlay that sends each build to its `buildTag`. */
export function buildOverlay({ project }: Deployment): { services: Record<string, { image: string }> } {
  const entries = imageUses(project).flatMap(({ role, builder }) =>
    builder === undefined ? [] : [[builder, { image: buildTag(project, role) }] as const],
  );
  return { services: Object.fromEntries(entries) };
}

export function planBuild(deployment: Deployment): Action[] {
  const builders = Object.keys(buildOverlay(deployment).services);
  return builders.length === 0 ? [] : [["build", ...builders]];
}

function planPull({ project }: Deployment, reference: string): Action[] {
  return imageUses(project).flatMap((use): Action[] => {
    if (use.builder === undefined && isCore(use))
      throw refusal(
        `Compose pulls ${use.name} itself, so --release would have no effect`,
        "remove COTAL_PULL_POLICY and the images' digests from .env",
      );
    if (use.builder === undefined) return [];
    const image = `${reference}-${use.role}`;
    return [
      ["pull-if-missing", image],
      ["tag", image, buildTag(project, use.role)],
    ];
  });
}

/** `reference` is what `deploy/build` printed. Without it, the checkout is built. */
export function planImages(deployment: Deployment, reference?: string): Action[] {
  const { project } = deployment;
  const current = currentRelease(deployment);
  const pulled = imageUses(project).filter(
    ({ builder, pullPolicy }) => builder === undefined && pullPolicy !== "never",
  );
  return [
    ...(current === undefined ? [] : keepImages(releaseRepository(project), current)),
    ...(reference === undefined ? planBuild(deployment) : planPull(deployment, reference)),
    ...pulled.map(({ name, pullPolicy }): Action => [pullPolicy === "always" ? "pull" : "pull-if-missing", name]),
  ];
}

/** Tags the built images for `deploy/build`. If one image serves all, it is the core image too. */
export function planTags(deployment: Deployment, repository: string): Action[] {
  const release = builtRelease(deployment);
  const reference = `${repository}:${release.name}`;
  return [
    ...keepImages(repository, { ...release, images: release.images.filter(({ isBuilt }) => isBuilt) }),
    ["tag", release.core, `${reference}-core`],
    ["print", reference],
  ];
}

export function planCleanUp({ project, imageIds }: Deployment, kept: readonly Release[]): Action[] {
  const repository = releaseRepository(project);
  const wanted = kept.flatMap((release) => release.images.map((image) => tagOf(repository, release, image)));
  return [...imageIds.keys()]
    .filter((name) => name.startsWith(`${repository}:`) || isObsoleteTag(project.name, name))
    .filter((name) => !wanted.includes(name) && name !== plannerTag(repository))
    .map((name) => ["untag", name]);
}

/** The image in which `deploy/rollback` plans, because only the newer release knows which releases it can go back to. */
export const plannerTag = (repository: string): string => `${repository}:planner`;
