/** The rows that record how many migrations a space has had. A missing row means 0. */
import { z } from "zod";
import { ledgerKey } from "../identity/rows/ledger.ts";

export const VersionRow = z.object({ version: z.int().nonnegative() });

/** A key of the records bucket. */
export const SPACE_VERSION_KEY = "migrations.space";
/** A key of the auth bucket. */
export const LEDGER_VERSION_KEY = ledgerKey.stage("migrations");
