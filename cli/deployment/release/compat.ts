/** Upgrades from, and rolls back to, the images of earlier releases. Tested in test/deploy/unit/release.test.ts. */
import type { Project } from "../docker-facts.ts";
import type { Release, ReleaseImage } from "./release.ts";

/** Version 0.5.0 is the only release that can restore a deployment's backup and has no format. Its images name no commit. */
export const commitOfEarlierRelease = ({ format }: Release): string | undefined =>
  format === 0 ? "92cbe911" : undefined;

/** Version 0.5.0 generates no Compose files, and expects only the answers of deploy/setup in the description's file. */
export const hasDescription = ({ format }: Release): boolean => format > 0;

/** Up to 0.8.0, every project called the manager's image `cotal:local`. Moving that name would change other projects. */
export function withCurrentManagerName({ name: project, services }: Project, release: Release): Release {
  const defaults = ["cotal:local", `${project}:local`];
  const name = services["manager"]?.image ?? "";
  const rename = (image: ReleaseImage): ReleaseImage =>
    image.role === "manager" && defaults.includes(image.name) && defaults.includes(name) ? { ...image, name } : image;
  return { ...release, images: release.images.map(rename) };
}

/** Version 0.6.0 kept images in `PROJECT-kept`. */
export const isKeptByEarlierRelease = ({ name }: Project, image: string): boolean => image.startsWith(`${name}-kept:`);
