/** Minimal single-command endpoints for the `call` benchmark. */
import { z } from "zod";
import { defineCluster } from "../../../shared/endpoints/contract/schema/declare.ts";

export const SPACE = "bench";
export const ENDPOINT = "com.acme.bench";
/** Served without Cotal code, to measure the cost of the protocol's subjects. */
export const FLOOR = "com.acme.floor";
/** Receives requests but never replies. */
export const SILENT = "com.acme.silent";
export const COMMAND = "echo";
export const EPOCH = 1;

/** Baseline subjects: one for a queue group, and one that every instance answers. */
export const BARE_ONE = "bare.one";
export const BARE_ALL = "bare.all";
export const BARE_SILENT = "bare.silent";

export const TEXT = ".".repeat(100);
export type Args = { readonly text: string };

export const BENCH_CLUSTER = defineCluster({
  urn: "com.acme.bench.v1",
  revision: 1,
  commands: [
    {
      name: COMMAND,
      class: "ephemeral",
      effect: "read",
      input: z.looseObject({ text: z.string() }),
      output: z.looseObject({ text: z.string() }),
    },
  ],
});

/** A broker user whose password is its name. */
export type Login = { readonly url: string; readonly user: string };

export type CallServerSetup = {
  readonly url: string;
  /** The user that may serve these instances. */
  readonly user: string;
  readonly instances: readonly string[];
  /** User and instance of the floor responder, if this process runs it. */
  readonly floor?: { readonly user: string; readonly instance: string };
  /** Whether it also serves artifact and registry reads. */
  readonly reads: boolean;
};
