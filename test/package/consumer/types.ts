/** Only compiled. A cluster's commands, arguments and results get their types from its declaration. */
import { type Handlers, defineCluster, z } from "cotal/endpoint";

const jobs = defineCluster({
  urn: "com.example.jobs.v1",
  revision: 0,
  commands: [
    {
      name: "start",
      class: "ephemeral",
      effect: "write",
      input: z.strictObject({ id: z.string(), times: z.int().default(1) }),
      output: z.looseObject({ started: z.boolean() }),
    },
    { name: "stop", class: "ephemeral", effect: "write" },
  ],
});
type Jobs = Handlers<typeof jobs>;

/** True only for identical types, so `any` matches nothing else. */
type IsSame<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;

export const commands: IsSame<keyof Jobs, "start" | "stop"> = true;
export const startArguments: IsSame<Parameters<Jobs["start"]>[0], { id: string; times: number }> = true;
export const startResult: IsSame<Awaited<ReturnType<Jobs["start"]>>["started"], boolean> = true;
export const stopArguments: IsSame<Parameters<Jobs["stop"]>[0], undefined> = true;
// @ts-expect-error The comparison fails for another type.
export const different: IsSame<keyof Jobs, string> = true;
