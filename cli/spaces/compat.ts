/** Lets `cotal doctor` examine a space of an earlier release. */
import { streamNamesExport } from "../../shared/core/contract/exports.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { readCredsFile } from "../../shared/identity/keys/creds.ts";
import { publishSubjects } from "../../shared/identity/keys/user-jwt.ts";

/** False for an operator's credential of 0.5.0 or earlier. */
export const mayListStreams = (credsFile: string, space: string): boolean =>
  publishSubjects(readCredsFile(credsFile).jwt).includes(streamNamesExport(space).localSubject);

/** Versions up to 0.6.0 have no stream for files. If a later one has lost only that, its provisioner reports it. */
export const mayPredateStream = (space: string, stream: string): boolean => stream === spaceNames(space).files;
