/** The rows of publications and of the callers' key, in the records bucket. */
import { z } from "zod";
import { recordFilter, recordKey } from "../endpoints/rows/record-kinds.ts";
import { PublicationChange } from "./contract/publications.ts";

/** A removed publication keeps its row, so that a server that asks for changes learns of the removal. */
export const PublicationRow = z.looseObject({ v: z.literal(1), ...PublicationChange.shape });
export type PublicationRow = z.infer<typeof PublicationRow>;

export const publicationKey = (name: string): string => recordKey("publication", { id: name });
export const ALL_PUBLICATIONS = recordFilter("publication");

export const CallerKeyRow = z.looseObject({ v: z.literal(1), key: z.string() });
export type CallerKeyRow = z.infer<typeof CallerKeyRow>;

export const CALLER_KEY = recordKey("a2akey", { id: "callers" });
