/**
 * Parses a Serving service's inputs: the commands that were stored in the serving stream for it to handle in order.
 * Also says which records are needed to handle each.
 */
import { decode } from "../../../shared/serving/contract/codec.ts";
import { type Key, servingKey } from "../../../shared/serving/rows/keys.ts";
import { Command, type Operation, SignedSend } from "../../../shared/serving/rows/records.ts";
import { Refusal } from "../../../shared/serving/contract/refusals.ts";
import type { Origin } from "../../../shared/serving/contract/subjects.ts";

export type Input = {
  /** The input's sequence in the serving stream. */
  readonly position: number;
  /** The sender. It is taken from the stored subject, never from the message's bytes (`frame`). */
  readonly origin: Origin;
  readonly frame: Uint8Array;
  /** Absent if the frame is malformed. `cause` then says why. */
  readonly command?: Command;
  readonly cause?: string;
  /** A signed request's credential epoch: a counter that rises when the caller's signing key is replaced. */
  readonly epoch?: number;
};

export function parseInput(position: number, origin: Origin, frame: Uint8Array): Input {
  try {
    // Only a caller's signed request has a `sequence`. Any other input is a bare command.
    if (origin.sequence === undefined) return { position, origin, frame, command: decode(Command, frame) };
    const { command, epoch } = decode(SignedSend, frame).send;
    return { position, origin, frame, command, epoch };
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    return { position, origin, frame, cause: error.reason };
  }
}

export const isAdministrative = ({ command }: Input): boolean =>
  command !== undefined && ["publish", "retire", "policy", "expire"].includes(command.kind);

/** The operation that an input is about, if any. */
export function operationKeyOf({ command, origin }: Input): Key<Operation> | undefined {
  if (command === undefined || !("operation" in command)) return undefined;
  return servingKey.operation("principal" in command ? command.principal : origin.principal, command.operation);
}

/** Every record that `handleInput` may read for this input. */
export function keysToRead(input: Input): Key<unknown>[] {
  const { command, origin } = input;
  const keys: (Key<unknown> | undefined)[] = [servingKey.binding, operationKeyOf(input)];
  if (command?.kind === "policy") keys.push(servingKey.policy(command.principal));
  if (origin.sequence !== undefined) keys.push(servingKey.policy(origin.principal));
  return keys.filter((key) => key !== undefined);
}
