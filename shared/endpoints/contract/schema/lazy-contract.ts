/** Compiles each part of a contract when it is first read, so that a daemon pays only for the commands that are called. */
import { type CompiledCommand, type Contract, commandFields, compileContract } from "./contract.ts";
import type { ClusterDeclaration, CommandDeclaration } from "./declare.ts";

/** Equals the result of `compileContract`, but reports a faulty declaration only when it is read. */
export function lazyContract(clusters: readonly ClusterDeclaration[]): Contract {
  const commands = new Map(
    clusters.flatMap((cluster) => cluster.commands.map((command) => [command.name, lazyCommand(cluster, command)])),
  );
  return withLazyFields({ commands }, ["clusters", "clusterDigests", "schemas", "artifacts"], () =>
    compileContract(clusters),
  );
}

function lazyCommand({ urn, revision }: ClusterDeclaration, declaration: CommandDeclaration): CompiledCommand {
  const compile = (): CompiledCommand =>
    compileContract([{ urn, revision, commands: [declaration] }]).commands.get(declaration.name) as CompiledCommand;
  const schemas = withLazyFields({}, ["input", "output", "contractDigest"], compile);
  const document = withLazyFields(commandFields(declaration), ["inputDigest", "outputDigest"], () => ({
    inputDigest: schemas.input.digest,
    outputDigest: schemas.output.digest,
  }));
  return Object.assign(schemas, { declaration, cluster: urn, document });
}

/** Adds getters for `fields`, which call `compute` once between them. */
function withLazyFields<Known extends object, Whole, Field extends keyof Whole>(
  known: Known,
  fields: readonly Field[],
  compute: () => Whole,
): Known & Pick<Whole, Field> {
  let whole: Whole | undefined;
  for (const field of fields) {
    Object.defineProperty(known, field, { enumerable: true, get: () => (whole ??= compute())[field] });
  }
  return known as Known & Pick<Whole, Field>;
}
