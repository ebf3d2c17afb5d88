/**
 * Runs a host's `describe` callback (§13.1).
 *
 * Invariants
 * 1. It runs after the caller's permissions have been applied, so it can hide a command but never reveal one.
 * 2. If it fails, so does `describe`. The caller never gets the unfiltered descriptor instead.
 */
import { z } from "zod";
import { canonicalDigest } from "../../core/contract/canonical.ts";
import { parseJson } from "../../core/contract/json.ts";
import { type Caller, dotForm } from "../../core/contract/principals.ts";
import { type Descriptor, filterDescriptor } from "../contract/schema/descriptor.ts";

/** A request to describe an endpoint, as the `describe` option of `hostEndpoint` gets it. */
export type DescribeRequest = {
  readonly caller: Caller;
  /** The caller as `owner.actor`. */
  readonly from: string;
  /** The commands that the caller would see without the callback. */
  readonly commands: readonly string[];
  /** The subject on which the request arrived. Its last token is the caller's nonce, so do not log it. */
  readonly subject: string;
  /** The SHA-256 digest of the canonical JSON of `{ subject, envelope }`, including the envelope's unknown fields. */
  readonly fingerprint: string;
  /** When the request arrived, as a `performance.now()` time. */
  readonly receivedAt: number;
  /** How long the caller waits, in milliseconds. */
  readonly deadlineMs: number;
};

/** Returns the commands to show. Names that are not in `request.commands` are ignored. */
export type DescribeFilter = (request: DescribeRequest) => readonly string[] | Promise<readonly string[]>;

/** A valid request. `bytes` is its envelope as it was sent. */
type Received = Pick<DescribeRequest, "caller" | "subject" | "receivedAt" | "deadlineMs"> & {
  readonly bytes: Uint8Array;
};

const ShownCommands = z.array(z.string(), "the describe callback must return an array of command names");

export async function applyDescribeFilter(
  filter: DescribeFilter,
  descriptor: Descriptor,
  { bytes, caller, ...received }: Received,
): Promise<Descriptor> {
  const commands = Object.freeze(descriptor.commands.map(({ name }) => name));
  const request: DescribeRequest = Object.freeze({
    ...received,
    caller: Object.freeze({ ...caller, principal: Object.freeze({ ...caller.principal }) }),
    from: dotForm(caller.principal),
    commands,
    fingerprint: canonicalDigest({ subject: received.subject, envelope: parseJson(bytes) }),
  });
  const shown = ShownCommands.parse(await filter(request));
  // Reserved commands, such as `lease`, are not offered to the callback.
  return filterDescriptor(descriptor, { admits: (name) => shown.includes(name) || !commands.includes(name) });
}
