/** What the mediated reads of one space depend on. */
import type { NatsConnection } from "@nats-io/transport-node";
import type { SpaceNames } from "../../../shared/core/contract/names.ts";
import type { SpaceSubjects } from "../../../shared/core/contract/subjects.ts";
import type { AclReader } from "./read-list.ts";

export type Mediator = {
  readonly space: string;
  readonly names: SpaceNames;
  readonly subjects: SpaceSubjects;
  readonly store: NatsConnection;
  readonly acl: AclReader;
  /** An open space has no ledger, read lists or durable memberships. */
  readonly isOpen: boolean;
};
