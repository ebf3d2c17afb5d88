/** The actions that `deploy/release.sh` takes for a build, an upgrade or a rollback. */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { canBeTagged } from "./deployment.ts";
import { type Release, type Upgrade, tagOf } from "./release.ts";

/** Only an action's single argument may contain spaces. */
export type Action =
  | readonly ["print", text: string]
  | readonly ["pull" | "pull-if-missing" | "untag" | "require-steps" | "upgrade-containers", image: string]
  | readonly ["tag", image: string, name: string]
  | readonly ["build", ...services: string[]]
  | readonly ["back-up" | "try-back-up", image: string, directory: string]
  | readonly ["check-data", image: string, ...features: string[]]
  | readonly ["describe-backup" | "check-commit" | "check-out" | "copy-files", target: string]
  | readonly ["restore-backup", ...composeOptions: string[]]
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
      | "return-containers",
    ];

/** What the action `record` stores. Until then, a failure leaves the deployment as it was. */
export type Outcome = { readonly release: Release; readonly upgrade?: Upgrade | undefined };

export type Plan = Outcome & { readonly actions: readonly Action[] };

export const keepImages = (repository: string, release: Release): Action[] =>
  release.images.map((image) => ["tag", image.id, tagOf(repository, release, image)]);

/** After these, `docker compose up` starts the release. */
export const moveNames = ({ images }: Release): Action[] =>
  images.filter(({ name }) => canBeTagged(name)).map(({ id, name }) => ["tag", id, name]);

export const refusal = (message: string, next: string): Error =>
  notExecuted(ErrorCode.FailedPrecondition, message, next);
