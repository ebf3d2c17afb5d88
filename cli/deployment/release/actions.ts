/** The actions that `deploy/release.sh` takes for a build, an upgrade or a rollback. */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { canBeTagged } from "./deployment.ts";
import { type Release, type Upgrade, tagOf } from "./release.ts";

/** Only an action's single argument may contain spaces. */
export type Action =
  | readonly ["print", text: string]
  | readonly ["pull" | "pull-if-missing" | "untag", image: string]
  | readonly ["tag", image: string, name: string]
  | readonly ["build", ...services: string[]]
  | readonly ["back-up" | "try-back-up", image: string, directory: string]
  | readonly ["describe-backup" | "check-commit" | "check-out" | "copy-files", target: string]
  | readonly [
      | "start-brokers"
      | "count-losses"
      | "confirm"
      | "back-up-current"
      | "record"
      | "mark-unfinished"
      | "mark-finished"
      | "delete-data"
      | "restore-image-names"
      | "generate"
      | "replace-containers"
      | "stop-and-replace-containers"
      | "return-containers"
      | "restore-backup",
    ];

/** What the action `record` stores. Until then, a failure leaves the deployment as it was. */
export type Outcome = {
  readonly release: Release;
  readonly upgrade?: Upgrade | undefined;
  /** True after a rollback to another data format. That release cannot read what this one stores about a release. */
  readonly hasOtherFormat?: boolean | undefined;
};

export type Plan = Outcome & { readonly actions: readonly Action[] };

export const keepImages = (repository: string, release: Release): Action[] =>
  release.images.map((image) => ["tag", image.id, tagOf(repository, release, image)]);

/** After these, `docker compose up` starts the release. */
export const moveNames = ({ images }: Release): Action[] =>
  images.filter(({ name }) => canBeTagged(name)).map(({ id, name }) => ["tag", id, name]);

export const refusal = (message: string, next: string): Error =>
  notExecuted(ErrorCode.FailedPrecondition, message, next);
