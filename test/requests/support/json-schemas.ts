/** JSON Schemas as libraries emit them. `pydantic-schemas.json` has the output of `model_json_schema()` in Pydantic 2.13. */
import { z } from "zod";
import pydantic from "./pydantic-schemas.json" with { type: "json" };

export const PYDANTIC = pydantic;

export const TRIAGE = z.toJSONSchema(
  z.object({
    category: z.enum(["billing", "technical"]).describe("Who handles it"),
    order: z.int().min(1).nullable(),
  }),
);

const Part = z.object({
  sku: z.string().regex(/^[A-Z]{2}-\d+$/),
  get parts() {
    return z.array(Part);
  },
});

export const ZOD_TICKET = z.toJSONSchema(
  z
    .object({
      kind: z.literal("ticket"),
      id: z.uuid(),
      customer: z.object({ email: z.email(), site: z.url().optional() }).meta({ id: "Customer" }),
      opened: z.iso.datetime(),
      priority: z.number().gt(0).lt(1).default(0.5),
      part: Part.optional(),
      payment: z.discriminatedUnion("by", [z.object({ by: z.literal("card") }), z.object({ by: z.literal("bank") })]),
      counts: z.record(z.string(), z.int()),
      pair: z.tuple([z.int(), z.string()]),
    })
    .meta({ title: "Ticket" }),
);
