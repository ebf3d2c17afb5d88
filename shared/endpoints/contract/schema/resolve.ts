/**
 * Verifies a descriptor against the published contract before a call.
 *
 * Invariants
 * 1. A described command must match its cluster document, which is verified by digest. An endpoint therefore cannot
 *    present a `write` as a `read` to one caller.
 * 2. A schema is used only after every artifact in its closure has been verified.
 */
import { canonicalJson } from "../../../core/contract/canonical.ts";
import { CotalError, ErrorCode } from "../../../core/contract/errors.ts";
import {
  type Closure,
  type FetchArtifact,
  MANIFEST_FORMS,
  type SchemaClosure,
  fetchDocumentClosure,
  fetchSchemaClosure,
} from "./closure.ts";
import { commandClosure } from "./contract.ts";
import { type DescribedCommand, type Descriptor } from "./descriptor.ts";
import { ClusterDocument, CommandDocument } from "./documents.ts";
import { contractInvalid } from "./limits.ts";
import { STANDARD_VOID, VOID } from "./zod-schema.ts";

export type ResolvedCommand = {
  readonly command: DescribedCommand;
  readonly input: SchemaClosure;
  readonly output: SchemaClosure;
};

/** Verifies a command and fetches its schemas. Throws `not-found` if the descriptor does not list it. */
export async function resolveCommand(
  descriptor: Descriptor,
  name: string,
  fetch: FetchArtifact,
): Promise<ResolvedCommand> {
  const command = descriptor.commands.find((candidate) => candidate.name === name);
  if (command === undefined) {
    throw new CotalError(
      ErrorCode.NotFound,
      `${descriptor.endpoint} has no command ${JSON.stringify(name)} available to you`,
      {
        next: `describe the endpoint to list its commands; if you lack access, ask the operator for the capability ${descriptor.endpoint} (and any-target, for the mode any), or a service's owner for cotal service allow (with --pass-on, for runs and agents)`,
      },
    );
  }
  const published = await publishedCommand(descriptor, command, fetch);
  const [input, output] = await Promise.all([
    fetchSchema(command.inputDigest, fetch),
    fetchSchema(command.outputDigest, fetch),
  ]);
  // Use the published document, so that unverified descriptor fields are dropped. The three below were verified.
  const { cluster, contractDigest, modes } = command;
  return {
    command: { ...published, cluster, contractDigest, ...(modes === undefined ? {} : { modes }) },
    input,
    output,
  };
}

async function publishedCommand(
  descriptor: Descriptor,
  command: DescribedCommand,
  fetch: FetchArtifact,
): Promise<CommandDocument> {
  const listed = descriptor.clusters.find(({ urn }) => urn === command.cluster);
  if (listed === undefined) throw commandMismatch(command, "belongs to a cluster that is not listed");
  const document = await fetchCluster(listed.digest, fetch);
  if (document.urn !== listed.urn || document.revision !== listed.revision) {
    throw commandMismatch(command, "belongs to a cluster whose name or revision differs from the descriptor");
  }
  const published = document.commands.find(({ name }) => name === command.name);
  if (published === undefined || !matchesPublished(command, published))
    throw commandMismatch(command, "does not match its published definition");
  const digests = MANIFEST_FORMS.map((form) => commandClosure(document.urn, published, form).digest);
  if (!digests.includes(command.contractDigest))
    throw commandMismatch(command, "has the wrong contract digest in the descriptor");
  return published;
}

export async function fetchCluster(digest: string, fetch: FetchArtifact): Promise<ClusterDocument> {
  return (await fetchClusterClosure(digest, fetch)).document;
}

export type ClusterClosure = Closure & { readonly document: ClusterDocument };

export async function fetchClusterClosure(digest: string, fetch: FetchArtifact): Promise<ClusterClosure> {
  const closure = await fetchDocumentClosure(digest, fetch);
  const document = ClusterDocument.safeParse(closure.root.value);
  if (document.success) return { ...closure, document: document.data };
  throw contractInvalid(`the artifact ${closure.root.digest} is not a cluster document`, undefined, document.error);
}

const FIELDS = Object.keys(CommandDocument.shape).filter((field) => field !== "modes");

/** Compares all known fields. The descriptor may list a subset of the modes. */
function matchesPublished(described: DescribedCommand, published: CommandDocument): boolean {
  const knownFields = (command: CommandDocument) => FIELDS.map((field) => command[field] ?? null);
  const { modes = [] } = published;
  return (
    canonicalJson(knownFields(described)) === canonicalJson(knownFields(published)) &&
    (described.modes ?? []).every((mode) => modes.includes(mode))
  );
}

/** The schema of an empty payload is built in, in both forms, and needs no fetch. */
export async function fetchSchema(digest: string, fetch: FetchArtifact): Promise<SchemaClosure> {
  return [VOID, STANDARD_VOID].find((closure) => closure.digest === digest) ?? fetchSchemaClosure(digest, fetch);
}

function commandMismatch({ name }: DescribedCommand, problem: string): CotalError {
  return new CotalError(ErrorCode.ContractMismatch, `the command ${JSON.stringify(name)} ${problem}`, {
    next: "do not call it; report this to the endpoint's owner",
  });
}
