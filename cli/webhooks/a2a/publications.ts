/** The agents, roles and workflows that this state directory publishes over A2A. Each has one file. */
import { join } from "node:path";
import { z } from "zod";
import { type SpaceLocation, webhookPaths } from "../../../launcher/stack/notifier.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { listIfThere } from "../../../shared/core/files.ts";
import { RequestTarget } from "../../../shared/messaging/contract/requests.ts";
import { readStored } from "../files.ts";

export const A2A_PATH = "/a2a/";

const Workflow = z.object({
  /** The arguments of `Runs.start`. */
  start: z.looseObject({ source: z.string(), name: z.string() }),
  /** The names of the checkpoints that the caller answers. */
  checkpoints: z.array(z.string()),
});

export const Publication = z.object({
  name: z.string(),
  description: z.string(),
  to: z.union([RequestTarget, Workflow]),
  /** As `owner.actor`. */
  callers: z.array(z.string()),
  callsPerMinute: z.number(),
  /** How many calls that send a message each caller may have open. */
  maxOpenMessages: z.number().optional(),
  publishedAt: z.number(),
});
export type Publication = z.infer<typeof Publication>;

export const publicationFile = (location: SpaceLocation, name: string): string =>
  join(webhookPaths(location).publications, name);

export const readPublication = (location: SpaceLocation, name: string): Publication | undefined =>
  ID_TOKEN.test(name) ? readStored(publicationFile(location, name), Publication) : undefined;

export const readPublications = (location: SpaceLocation): Publication[] =>
  listIfThere(webhookPaths(location).publications).flatMap((name) => readPublication(location, name) ?? []);
