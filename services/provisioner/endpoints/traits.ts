/**
 * Stores and verifies the signed statements about governed traits (§13.7). An attachment approves a trait for one
 * version of a command, and a release allows the trait to be removed. A "binding" here identifies a command, a trait
 * and the trait's value.
 *
 * Invariant: a statement is verified against its anchor at every use, so revoking the anchor takes effect at once.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { readAnchor } from "../../../shared/delegation/server/anchors.ts";
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { commandClosure } from "../../../shared/endpoints/contract/schema/contract.ts";
import { fetchClusterClosure } from "../../../shared/endpoints/contract/schema/resolve.ts";
import {
  GovernedAttachment,
  type GovernedBinding,
  declaredTraits,
  droppedBindings,
} from "../../../shared/endpoints/contract/schema/traits.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { GovernRow } from "../../../shared/endpoints/rows/instances.ts";
import { derivedId } from "../../../shared/checkpoints/rows.ts";
import { artifactRefused, refusalReason } from "../../../shared/delegation/contract/refusals.ts";
import {
  type DeclaredTrait,
  TRAIT_CLUSTER,
  TraitRelease,
  type TraitStatement,
  type TraitStatus,
} from "../../../shared/delegation/contract/traits.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { verifyArtifact } from "../../../shared/delegation/client/artifacts.ts";
import { artifactFetcher } from "./artifacts.ts";
import type { SpaceContext } from "../context.ts";

type Store = Pick<SpaceContext, "store" | "names" | "writer" | "space">;

/** The statements about one value of one trait of one command. Attachments are newest first. */
const TraitRow = z.object({ attachments: z.array(GovernedAttachment), release: TraitRelease.optional() });
/** Instances are upgraded one by one, so earlier versions of a command stay signed. */
const MAX_VERSIONS = 16;

const keyOf = (endpoint: string, binding: GovernedBinding): string =>
  recordKey("trait", { endpoint, id: derivedId(binding) });

function bindingOf({ command, traitUrn, value }: Omit<DeclaredTrait, "contractDigest">): GovernedBinding {
  return { command, traitUrn, valueDigest: canonicalDigest(value) };
}

const read = async <T>(store: Store, key: string, schema: z.ZodType<T>): Promise<T | undefined> =>
  (await bucketOf(store, "records").read(key, schema))?.value;

/** `stateStore` is a connection with the `state-writer` profile. */
export function traitHandlers(context: SpaceContext, stateStore: NatsConnection): HandlerTable {
  const records = bucketOf({ store: stateStore, names: context.names }, "records");
  return handlersOf(TRAIT_CLUSTER, {
    traits: ({ endpoint }) => listTraits(context, endpoint),
    "trait-check": (trait) => checkTrait(context, trait),
    "trait-add": async (statement): Promise<undefined> => {
      await verify(context, statement);
      await records.update(keyOf(statement.endpoint, bindingOf(statement)), (current) => {
        const { attachments } = TraitRow.parse(current ?? { attachments: [] });
        if ("release" in statement) return { attachments, release: statement };
        const others = attachments.filter(({ contractDigest }) => contractDigest !== statement.contractDigest);
        return { attachments: [statement, ...others].slice(0, MAX_VERSIONS) };
      });
    },
  });
}

async function verify({ store, writer, space }: Store, statement: TraitStatement): Promise<undefined> {
  const { keyId, endpoint, command, traitUrn } = statement;
  const anchor = await readAnchor(brokerLedgerStore(store, writer, space), keyId);
  const what = `the trait ${traitUrn} of ${command}`;
  verifyArtifact(statement, anchor, { what, space, keyId, role: "traits", names: [traitUrn, endpoint] });
}

async function checkTrait(context: Store, trait: DeclaredTrait): Promise<undefined> {
  const { endpoint, command, traitUrn } = trait;
  const row = await read(context, keyOf(endpoint, bindingOf(trait)), TraitRow);
  const attachment = row?.attachments.find(({ contractDigest }) => contractDigest === trait.contractDigest);
  if (attachment !== undefined) return verify(context, attachment);
  throw artifactRefused("unsigned", `the trait ${traitUrn} is not signed for this version of ${endpoint} ${command}`);
}

/** Returns why an artifact was refused, and rethrows any other error. */
function problemOf(thrown: unknown): string {
  if (refusalReason(thrown) === undefined) throw thrown;
  return toCotalError(thrown).message;
}

async function isReleased(context: Store, endpoint: string, binding: GovernedBinding): Promise<boolean> {
  const release = (await read(context, keyOf(endpoint, binding), TraitRow))?.release;
  return release !== undefined && (await verify(context, release).catch(problemOf)) === undefined;
}

/** Returns the registered traits that every instance must have: those without a valid release. */
export async function requiredBindings(context: Store, { endpoint, bindings }: GovernRow): Promise<GovernedBinding[]> {
  const released = await Promise.all(bindings.map((binding) => isReleased(context, endpoint, binding)));
  return bindings.filter((_, index) => !released[index]);
}

/**
 * Throws `expired` if the endpoint now requires a trait that is not among those that an instance registered with
 * (`served`), so that the instance stops at its next renewal.
 */
export async function assertKeepsTraits(context: Store, endpoint: string, served: GovernedBinding[]): Promise<void> {
  const head = await read(context, recordKey("govern", { endpoint }), GovernRow);
  const [missing] = droppedBindings(head === undefined ? [] : await requiredBindings(context, head), served);
  if (missing === undefined) return;
  const message = `this instance lacks the trait ${missing.traitUrn} that ${missing.command} now has`;
  throw notExecuted(ErrorCode.Expired, message, "restart it with the current contract");
}

async function listTraits(context: SpaceContext, endpoint: string): Promise<TraitStatus[]> {
  const head = await read(context, recordKey("govern", { endpoint }), GovernRow);
  if (head === undefined) throw notExecuted(ErrorCode.NotFound, `${endpoint} is not registered`, "start it first");
  const clusters = await Promise.all(
    head.clusters.map(({ digest }) => fetchClusterClosure(digest, artifactFetcher(context))),
  );
  const traits = clusters.flatMap(({ document: { urn, commands }, form }) =>
    commands.flatMap((document) =>
      declaredTraits(endpoint, { document, contractDigest: commandClosure(urn, document, form).digest }),
    ),
  );
  return Promise.all(
    traits.map(async (trait) => ({
      ...trait,
      problem: await checkTrait(context, trait).catch(problemOf),
      released: await isReleased(context, endpoint, bindingOf(trait)),
    })),
  );
}
