/** Recognises the images of 0.6.0 and earlier, when a deployment upgrades from them. */

/** Those images have a version and a commit only if they inherit the labels of their base image. */
export const hasOwnVersionLabels = (labels: Readonly<Record<string, string>>): boolean =>
  Number(labels["cotal-data-format"] ?? 0) > 9 || "cotal-data-features" in labels;

/** Version 0.6.0 kept the images for a rollback in `PROJECT-kept`. An upgrade removes those tags. */
export const isObsoleteTag = (project: string, image: string): boolean => image.startsWith(`${project}-kept:`);
