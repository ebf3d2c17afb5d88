/** Looks up the operations of `host-api.ts` and those of the application by name. */
import type { z } from "zod";
import type { PeerAnswer, PeerArgs } from "../../shared/agents/contract/manager-shapes.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import {
  type AddedHostApi,
  type AddedOperations,
  CORE_OPERATIONS,
  type HostArgs,
  type HostResult,
  type Operation,
  WAITS,
} from "./host-api.ts";

type Declaration = readonly [args: z.ZodType, result: z.ZodType, waits?: typeof WAITS | undefined];

export type PeerRequest = z.infer<typeof PeerArgs>;
export type PeerResult = z.infer<typeof PeerAnswer>;

export type ApplicationOperations = {
  readonly schemas: AddedOperations;
  /** What a manager that runs no agents answers. It refuses the others. */
  readonly withoutExecution: Partial<AddedHostApi>;
};

export class OperationTable {
  readonly names: readonly Operation[];
  readonly addedWithoutExecution: Partial<AddedHostApi>;
  readonly #declarations: Readonly<Record<Operation, Declaration>>;

  constructor(added: ApplicationOperations | undefined) {
    this.#declarations = { ...CORE_OPERATIONS, ...(added?.schemas as AddedOperations) };
    this.names = Object.keys(this.#declarations) as Operation[];
    this.addedWithoutExecution = added?.withoutExecution ?? {};
  }

  mayWait(name: Operation): boolean {
    return this.#declarations[name][2] === WAITS;
  }

  /** Validates a request from another manager (the `peer` command) and passes it to `run`. */
  async answer(
    { operation, args }: PeerRequest,
    run: <N extends Operation>(name: N, args: HostArgs<N>) => unknown,
  ): Promise<PeerResult> {
    const name = this.names.find((known) => known === operation);
    if (name === undefined) throw notExecuted(ErrorCode.Unimplemented, "unknown operation", "upgrade this manager");
    return { result: await run(name, this.#declarations[name][0].parse(args) as HostArgs<Operation>) };
  }

  parseResult<N extends Operation>(name: N, result: unknown): HostResult<N> {
    return this.#declarations[name][1].parse(result) as HostResult<N>;
  }
}
