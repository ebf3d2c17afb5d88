/** The publications that are files in a state directory. Only the triggers' listener of that directory serves them. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type SpaceLocation, webhookPaths } from "../../launcher/stack/notifier.ts";
import { Publication } from "../../shared/a2a/contract/publications.ts";
import { ID_TOKEN } from "../../shared/core/contract/grammar.ts";
import { listIfThere } from "../../shared/core/files.ts";
import { writePrivate } from "../../shared/identity/keys/folder.ts";
import { readStored } from "../webhooks/files.ts";

const fileOf = (location: SpaceLocation, name: string): string => join(webhookPaths(location).publications, name);

export const readPublicationFile = (location: SpaceLocation, name: string): Publication | undefined =>
  ID_TOKEN.test(name) ? readStored(fileOf(location, name), Publication) : undefined;

export const readPublicationFiles = (location: SpaceLocation): Publication[] =>
  listIfThere(webhookPaths(location).publications).flatMap((name) => readPublicationFile(location, name) ?? []);

export function writePublicationFile(location: SpaceLocation, publication: Publication): void {
  writePrivate(fileOf(location, publication.name), JSON.stringify(publication));
}

/** Returns whether it existed. */
export function removePublicationFile(location: SpaceLocation, name: string): boolean {
  const file = fileOf(location, name);
  if (!ID_TOKEN.test(name) || !existsSync(file)) return false;
  rmSync(file, { force: true });
  return true;
}
