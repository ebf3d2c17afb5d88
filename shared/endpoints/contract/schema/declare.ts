/**
 * Declares command clusters in code, with Zod schemas. A cluster is a versioned group of commands, attributes and
 * events.
 *
 * `defineCluster` validates immediately, so errors point at the declaration.
 */
import { type z } from "zod";
import { keepStart } from "../../../core/contract/shorten.ts";
import { DECLARED_CAPABILITY } from "../wire/capabilities.ts";
import { AuthzMode } from "../wire/modes.ts";
import { RESERVED_COMMANDS, isDeclarableCommand } from "../wire/names.ts";
import { COMMAND_TOKEN } from "../../../core/contract/grammar.ts";
import {
  ActionMarker,
  AdmissionCeiling,
  type CommandClass,
  type Effect,
  count,
  isClusterUrn,
  PoolSettings,
} from "./documents.ts";
import { contractInvalid } from "./limits.ts";
import { TraitAttachment, isGoverned } from "./traits.ts";

/** One command of an endpoint. For a stored command, use `defineAction` or `definePool`. */
export type CommandDeclaration = {
  readonly name: string;
  /** Argument and result schemas. Omit either if it has no payload. */
  readonly input?: z.ZodType;
  readonly output?: z.ZodType;
  readonly class: CommandClass;
  readonly effect: Effect;
  /** The allowed authorization modes. If set, calls must specify a target. */
  readonly modes?: readonly AuthzMode[];
  /** If set, callers need the capability `ENDPOINT:NAME`. Otherwise they need the capability `ENDPOINT`. */
  readonly capability?: string;
  /** Annotations of the command, each named by a URN, such as a guard or a price. */
  readonly traits?: readonly TraitAttachment[];
  /** For `journal` commands only: `action` marks a long-running one, and `admissionCeiling` limits request size. */
  readonly action?: ActionMarker;
  readonly admissionCeiling?: AdmissionCeiling;
  /** Set by `definePool`. */
  readonly pool?: PoolSettings;
  /** Set by `defineSession`. It is not part of the published contract. */
  readonly session?: true;
};

export type SchemaDeclaration = { readonly name: string; readonly schema: z.ZodType };

/** A versioned group of an endpoint's commands, records and events. */
export type ClusterDeclaration = {
  /** A reverse-DNS name. By convention it ends in `.v<n>`. */
  readonly urn: string;
  readonly revision: number;
  /** The kinds of record, each made with `defineRecord`. */
  readonly attributes?: readonly SchemaDeclaration[];
  readonly commands: readonly CommandDeclaration[];
  /** The events that `host.emit` may publish. */
  readonly events?: readonly SchemaDeclaration[];
};

type Commands<C extends ClusterDeclaration> = C["commands"][number];
export type CommandName<C extends ClusterDeclaration> = Commands<C>["name"];
export type Command<C extends ClusterDeclaration, N> = Extract<Commands<C>, { readonly name: N }>;

/** The parsed arguments that a handler receives. */
export type Args<C extends ClusterDeclaration, N extends CommandName<C>> =
  Command<C, N> extends { readonly input: infer I extends z.ZodType } ? z.output<I> : undefined;
/** The value that a handler returns, in wire form. */
export type Result<C extends ClusterDeclaration, N extends CommandName<C>> =
  Command<C, N> extends { readonly output: infer O extends z.ZodType } ? z.input<O> : undefined;

/**
 * Validates a cluster declaration and returns it with its exact type. Throws `contract-invalid`.
 * @see docs/services/endpoints.md#serve-it
 */
export function defineCluster<const C extends ClusterDeclaration>(cluster: C): C {
  assertValidCluster(cluster);
  return cluster;
}

/** The default `admissionCeiling` of an action. It applies to the whole submission, including its envelope. */
export const DEFAULT_CEILING: AdmissionCeiling = { maxBytes: 240 * 1024, maxDepth: 64, maxItems: 50_000 };

/**
 * Declares an action: a command whose requests are stored, and whose work survives a crash.
 * @see docs/services/actions.md#try-it
 */
export function defineAction<const A extends Omit<CommandDeclaration, "class" | "effect">>(action: A) {
  return { action: {}, admissionCeiling: DEFAULT_CEILING, ...action, class: "journal", effect: "write" } as const;
}

/** The fields shared by command declarations and command documents. */
type CommandFields = {
  readonly [field in keyof Omit<CommandDeclaration, "input" | "output">]: CommandDeclaration[field] | undefined;
} & Pick<CommandDeclaration, "name" | "class" | "effect">;
type Named = { readonly name: string };

/** Validates a cluster declaration or a submitted cluster document. */
export function assertValidCluster(cluster: {
  readonly urn: string;
  readonly revision: number;
  readonly attributes?: readonly Named[];
  readonly commands: readonly CommandFields[];
  readonly events?: readonly Named[];
}): void {
  const { urn, revision, attributes = [], commands, events = [] } = cluster;
  if (!isClusterUrn(urn))
    throw invalidCluster(
      urn,
      "must have a URN that is a reverse-DNS name of up to 64 characters, such as com.acme.deploy.v1",
    );
  if (!count.safeParse(revision).success) throw invalidCluster(urn, "must have a non-negative integer revision");
  for (const command of commands) checkCommand(urn, command);
  for (const { name } of [...attributes, ...events]) {
    if (!COMMAND_TOKEN.test(name))
      throw invalidCluster(urn, `has the invalid name ${quote(name)}; use up to 32 of a-z, 0-9 and -`);
  }
  for (const [section, list] of Object.entries({ attributes, commands, events })) {
    const duplicate = firstDuplicate(list.map(({ name }) => name));
    if (duplicate !== undefined) throw invalidCluster(urn, `declares ${quote(duplicate)} twice under ${section}`);
  }
}

export function firstDuplicate(list: readonly string[]): string | undefined {
  return list.find((text, index) => list.indexOf(text) !== index);
}

/** Command validation rules: a test for each violation, and its message. */
const RULES: readonly (readonly [broken: (command: CommandFields) => boolean, problem: string])[] = [
  [
    ({ name }) => !isDeclarableCommand(name),
    `is an invalid or reserved command name (reserved: ${RESERVED_COMMANDS.join(", ")})`,
  ],
  [({ class: kind }) => kind !== "ephemeral" && kind !== "journal", "is neither ephemeral nor journal"],
  [({ effect }) => effect !== "read" && effect !== "write", "must have the effect read or write"],
  [
    ({ modes }) => modes !== undefined && !areModes(modes),
    "must have a non-empty list of distinct, valid authorization modes",
  ],
  [
    ({ capability }) => capability !== undefined && !DECLARED_CAPABILITY.test(capability),
    "has an invalid capability name",
  ],
  [
    ({ traits = [] }) => !traits.every((trait) => TraitAttachment.safeParse(trait).success),
    "carries a malformed trait",
  ],
  [({ traits = [] }) => firstDuplicate(traits.map(({ urn }) => urn)) !== undefined, "carries a trait twice"],
  [({ action }) => action !== undefined && !ActionMarker.safeParse(action).success, "has a malformed action marker"],
  [
    ({ action, class: kind }) => action !== undefined && kind !== "journal",
    "is an action and must have the class journal",
  ],
  [
    ({ class: kind, admissionCeiling }) => (kind === "journal") !== (admissionCeiling !== undefined),
    "must have an admissionCeiling if and only if its class is journal",
  ],
  [
    ({ admissionCeiling: ceiling }) => ceiling !== undefined && !AdmissionCeiling.safeParse(ceiling).success,
    "must have an admissionCeiling with maxBytes, maxDepth and maxItems of at least 1",
  ],
  [
    ({ pool }) => pool !== undefined && !PoolSettings.safeParse(pool).success,
    "must have a capacity from 1 to 10^9, maxAttempts of 1 or more, leaseMs from 1 s to 1 h and expiryMs up to 7 days",
  ],
  [
    ({ pool, class: kind, action, traits = [] }) =>
      pool !== undefined && (kind !== "journal" || (action ?? traits.find(({ urn }) => isGoverned(urn))) !== undefined),
    "is a pool, so it must have the class journal and cannot be an action, guarded or priced",
  ],
];

const MODES: ReadonlySet<string> = new Set(Object.values(AuthzMode));

function areModes(modes: readonly AuthzMode[]): boolean {
  return modes.length > 0 && new Set(modes).size === modes.length && modes.every((mode) => MODES.has(mode));
}

function checkCommand(urn: string, command: CommandFields): void {
  const rule = RULES.find(([broken]) => broken(command));
  if (rule !== undefined) throw invalidCluster(urn, `declares ${quote(command.name)}, which ${rule[1]}`);
}

const quote = (name: string) => JSON.stringify(keepStart(name, 64));

function invalidCluster(urn: string, problem: string) {
  return contractInvalid(`the cluster ${quote(urn)} ${problem}`, "fix the declaration");
}
