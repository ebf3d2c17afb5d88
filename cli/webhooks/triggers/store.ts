/** A trigger's files in the state directory. Each trigger has a folder. */
import { join } from "node:path";
import { z } from "zod";
import { type SpaceLocation, webhookPaths } from "../../../launcher/stack/notifier.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { listIfThere } from "../../../shared/core/files.ts";
import { RepositoryIdentity } from "../../../shared/workflows/contract/forge-events.ts";
import { readStored } from "../files.ts";

/** A repository whose events a trigger accepts. `input` replaces fields of the trigger's own. */
export const TriggerRepository = RepositoryIdentity.partial().extend({
  name: z.string(),
  input: z.record(z.string(), z.unknown()).optional(),
});
export type TriggerRepository = z.infer<typeof TriggerRepository>;

/** In `senders`, this accepts every user. */
export const ANY_SENDER = "*";

export const Trigger = z.object({
  name: z.string(),
  scheme: z.enum(["github", "standard"]),
  /** If empty, which only Standard Webhooks allows, every event is accepted. */
  events: z.array(z.string()),
  /** GitHub logins. A Standard Webhooks trigger has one sender, the holder of its secret. */
  senders: z.array(z.string()),
  labels: z.array(z.string()).optional(),
  /** Read it with `repositoriesOf`, because earlier releases did not store it. */
  repositories: z.array(TriggerRepository).optional(),
  actor: z.string(),
  runsPerHour: z.number(),
  /** True if the program is that of `cotal do`, whose task gains the event's text. */
  isTask: z.boolean(),
  /** True if the program is that of `cotal review`. */
  isReview: z.boolean().optional(),
  /** The arguments of `Runs.start`. */
  start: z.looseObject({ source: z.string(), name: z.string(), input: z.record(z.string(), z.unknown()) }),
});
export type Trigger = z.infer<typeof Trigger>;

/** Why the latest acceptable delivery started no run. */
export const Failure = z.object({ at: z.number(), message: z.string() });

export function triggerPaths(location: SpaceLocation, name: string) {
  const folder = join(webhookPaths(location).triggers, name);
  return {
    folder,
    settings: join(folder, "trigger.json"),
    secret: join(folder, "secret"),
    failure: join(folder, "failure.json"),
    /** The repositories of a trigger that an earlier release stored. */
    repositories: join(folder, "repositories.json"),
    /** One file for each GitHub delivery that started a run. */
    deliveries: join(folder, "deliveries"),
    /** See `catch-up-state.ts`. */
    catchUp: join(folder, "catch-up"),
    /** One file for each issue on Gitea, with its last known labels. */
    labels: join(folder, "labels"),
  } as const;
}

export function readTrigger(location: SpaceLocation, name: string): Trigger | undefined {
  return ID_TOKEN.test(name) ? readStored(triggerPaths(location, name).settings, Trigger) : undefined;
}

export const readTriggers = (location: SpaceLocation): Trigger[] =>
  listIfThere(webhookPaths(location).triggers).flatMap((name) => readTrigger(location, name) ?? []);
