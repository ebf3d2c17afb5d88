/**
 * The response to `describe`: an endpoint's contract, filtered to the commands that the caller may use.
 *
 * Invariants
 * 1. Filtering uses a trusted view of the caller's permissions, never the caller's claims. Without a fresh view the
 *    request fails with `unavailable`; it never returns a full or empty descriptor instead.
 * 2. A public descriptor is returned in full to everyone, and says that it is public.
 * 3. Callers check `protocol.v` first and reject unsupported versions instead of downgrading.
 *
 * Filtering is a convenience and protects no secret, because artifacts are public.
 */
import { z } from "zod";
import { CotalError, ErrorCode, Outcome } from "../../../core/contract/errors.ts";
import { DIGEST } from "../../../core/contract/grammar.ts";
import { type AuthzMode } from "../wire/modes.ts";
import { isEndpointName } from "../wire/names.ts";
import { type Contract } from "./contract.ts";
import { CommandDocument, Urn, count } from "./documents.ts";
import { RESERVED_DIGESTS } from "./reserved.ts";

/** The discovery protocol version. Version 2 requires `effect` on every command. */
export const PROTOCOL_VERSION = 2;

const digest = z.string().regex(DIGEST);

export const DescribedCommand = z.looseObject({ ...CommandDocument.shape, cluster: Urn, contractDigest: digest });
export type DescribedCommand = z.infer<typeof DescribedCommand>;

const ReservedCommand = z.looseObject({ ...CommandDocument.shape, name: z.string() });

export const Descriptor = z.looseObject({
  endpoint: z.string().refine(isEndpointName),
  protocol: z.looseObject({ v: z.literal(PROTOCOL_VERSION) }),
  /** True if every caller gets this complete descriptor, so that it says nothing about the caller's permissions. */
  public: z.boolean().optional().catch(undefined),
  /** Revision of the instance's service record. Callers use it as a cache key. */
  registrationRevision: count,
  clusters: z.array(z.looseObject({ urn: Urn, revision: count, digest })),
  commands: z.array(DescribedCommand),
  /** `cancel`, `resume`, `lease` and `commit`. They are not in `commands`, because no cluster declares them. */
  reservedCommands: z.array(ReservedCommand).optional(),
  /** Digests of the schemas that reject some values which the endpoint accepts. Callers do not validate with them. */
  approximateSchemas: z.array(digest).optional(),
});
export type Descriptor = z.infer<typeof Descriptor>;

/** A caller's current permissions, from a trusted source. `mode` is `undefined` for untargeted commands. */
export type TrustedView = {
  admits(command: string, mode: AuthzMode | undefined): boolean;
};

export type DescriptorSource = {
  readonly endpoint: string;
  readonly registrationRevision: number;
  readonly contract: Contract;
  readonly publicDescriptor?: boolean;
};

/** Builds the descriptor for one caller. `view` is `undefined` if its permissions could not be read. */
export function describeFor(source: DescriptorSource, view: TrustedView | undefined): Descriptor {
  if (source.publicDescriptor === true) return { ...fullDescriptor(source), public: true };
  if (view === undefined) {
    throw new CotalError(ErrorCode.Unavailable, "cannot determine your permissions for this endpoint right now", {
      outcome: Outcome.NotExecuted,
      next: "try again in a moment",
    });
  }
  return filterDescriptor(fullDescriptor(source), view);
}

function fullDescriptor({ endpoint, registrationRevision, contract }: DescriptorSource): Descriptor {
  return {
    endpoint,
    protocol: { v: PROTOCOL_VERSION },
    registrationRevision,
    clusters: contract.clusters.map(({ document: { urn, revision }, digest }) => ({ urn, revision, digest })),
    commands: [...contract.commands.values()].map(({ document, cluster, contractDigest }) => ({
      ...document,
      cluster,
      contractDigest,
    })),
    ...describeReserved([...contract.commands.values()].map(({ document }) => document)),
    ...(contract.approximateSchemas && { approximateSchemas: [...contract.approximateSchemas] }),
  };
}

const isForWorkers = (name: string): boolean => name === "lease" || name === "commit";
const hasSubmissions = (commands: readonly CommandDocument[]): boolean =>
  commands.some((command) => command.class === "journal");

/** The reserved commands of an endpoint that has these commands. */
export function describeReserved(commands: readonly CommandDocument[]): Pick<Descriptor, "reservedCommands"> {
  if (!hasSubmissions(commands)) return {};
  const hasPool = commands.some(({ pool }) => pool !== undefined);
  const common = { class: "ephemeral", effect: "write", targeted: false } as const;
  const all = [...RESERVED_DIGESTS].map(([name, digests]) => ({ name, ...common, ...digests }));
  return { reservedCommands: all.filter(({ name }) => hasPool || !isForWorkers(name)) };
}

/** Keeps only the commands and modes that the view allows, and their clusters. */
export function filterDescriptor(descriptor: Descriptor, view: TrustedView): Descriptor {
  const commands = descriptor.commands.flatMap((command): DescribedCommand[] => {
    const { name, targeted, modes = [] } = command;
    if (!targeted) return view.admits(name, undefined) ? [command] : [];
    const allowedModes = modes.filter((mode) => view.admits(name, mode));
    return allowedModes.length === 0 ? [] : [{ ...command, modes: allowedModes }];
  });
  const visibleClusters = new Set(commands.map(({ cluster }) => cluster));
  const reservedCommands = descriptor.reservedCommands?.filter(({ name }) =>
    isForWorkers(name) ? view.admits(name, undefined) : hasSubmissions(commands),
  );
  return {
    ...descriptor,
    commands,
    ...(reservedCommands && { reservedCommands }),
    clusters: descriptor.clusters.filter(({ urn }) => visibleClusters.has(urn)),
  };
}

const Versioned = z.looseObject({ protocol: z.looseObject({ v: count }) });

export function readDescriptor(answer: unknown): Descriptor {
  const version = Versioned.safeParse(answer);
  if (version.success && version.data.protocol.v !== PROTOCOL_VERSION) {
    throw new CotalError(
      ErrorCode.UnsupportedVersion,
      `the endpoint uses protocol version ${version.data.protocol.v}, but this client supports ${PROTOCOL_VERSION}`,
      { next: "use a client that supports that version" },
    );
  }
  const parsed = Descriptor.safeParse(answer);
  if (parsed.success) return parsed.data;
  throw new CotalError(ErrorCode.ContractInvalid, "the endpoint's descriptor is malformed", {
    next: "report this to the endpoint's owner",
    cause: parsed.error,
  });
}
