/** A release is the set of images that a deployment runs. Its name depends on their ids, so it never means other images. */
import { createHash } from "node:crypto";
import gte from "semver/functions/gte.js";
import valid from "semver/functions/valid.js";
import { z } from "zod";
import { hasOwnVersionLabels } from "../migrations/images.ts";

/** Set in the Dockerfile. */
const ImageLabel = {
  Version: "org.opencontainers.image.version",
  Commit: "org.opencontainers.image.revision",
  DataFormat: "cotal-data-format",
  RollingFrom: "cotal-rolling-from",
} as const;

const ReleaseImage = z.object({
  /** `core`, or the main service that runs it. */
  role: z.string(),
  /** What the Compose files call it. The scripts point this name at the release that is to run. */
  name: z.string(),
  id: z.string(),
  /** False for an image that Compose only pulls, such as the broker's. */
  isBuilt: z.boolean(),
});
export type ReleaseImage = z.infer<typeof ReleaseImage>;

export const Release = z.object({
  /** `VERSION-COMMIT-DIGEST`, with a digest of the images' ids. */
  name: z.string(),
  commit: z.string().optional(),
  /** The id of the daemons' image. */
  core: z.string(),
  /** It rises with each release that adds a migration. 0 for images without the label. */
  format: z.int(),
  images: z.array(ReleaseImage),
});
export type Release = z.infer<typeof Release>;

export type Labels = Readonly<Record<string, string>>;

function originOf(labels: Labels): { readonly version?: string | undefined; readonly commit?: string | undefined } {
  if (!hasOwnVersionLabels(labels)) return {};
  return { version: labels[ImageLabel.Version], commit: labels[ImageLabel.Commit] || undefined };
}

/** Whether the daemons of two core images can run side by side, and with the newer one's Compose files. */
export function canRunTogether(older: Labels, newer: Labels): boolean {
  const [version, oldest] = [valid(originOf(older).version), valid(newer[ImageLabel.RollingFrom])];
  return version !== null && oldest !== null && gte(version, oldest);
}

/** `labels` are those of the image `core`. */
export function releaseOf(core: string, labels: Labels, images: readonly ReleaseImage[]): Release {
  const format = Number(labels[ImageLabel.DataFormat] ?? 0);
  const { version = "unversioned", commit } = originOf(labels);
  const ids = new Set([core, ...images.filter(({ isBuilt }) => isBuilt).map(({ id }) => id)]);
  const digest = createHash("sha256")
    .update([...ids].toSorted().join())
    .digest("hex");
  const shortCommit = commit?.replace(/^[0-9a-f]+/, (hash) => hash.slice(0, 8));
  const name = [version, shortCommit, digest.slice(0, 8)].filter((part) => part !== undefined).join("-");
  return { name, commit, core, format, images: [...images] };
}

/** The tag that keeps an image, whatever happens to its name in the Compose files. */
export function tagOf(repository: string, release: Release, { role, id, isBuilt }: ReleaseImage): string {
  if (isBuilt) return `${repository}:${release.name}-${role}`;
  return `${repository}:${role}-${id.replace("sha256:", "").slice(0, 12)}`;
}

export const hasSameImages = (a: Release, b: Release): boolean =>
  a.images.every(({ id }) => b.images.some((image) => image.id === id));

/** The last upgrade. It is not in the description, because a restore replaces that, and the images are on this machine. */
export const UPGRADE_FILE = ".cotal/upgrade.json";

export const Upgrade = z.object({
  /** `replacing` while an upgrade or a rollback replaces containers, and `restoring` while a rollback replaces the data. */
  stage: z.enum(["replacing", "done", "restoring"]),
  from: Release,
  to: Release,
  /** The directory of the upgrade's backup, in the checkout. */
  backup: z.string().optional(),
  /** The addresses of the machines at that time. */
  machines: z.array(z.string()),
});
export type Upgrade = z.infer<typeof Upgrade>;
